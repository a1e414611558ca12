# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""Each way to read a mixture reaches all its samples, or is refused."""

from itertools import islice

import pytest
import torch
from accelerate import Accelerator
from counting import Numbers, flat
from test_hugging_face import Model, arguments, as_input, fresh_accelerate  # noqa: F401
from test_lightning import Module, every, trainer
from torchdata.stateful_dataloader import StatefulDataLoader
from transformers import Trainer

from strongroom import Lines, Mixture
from strongroom.torch import DataLoader, MapDataset, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore")
ALL = set(range(24))


class Rest(Numbers):
    def read(self, indices):
        return [18 + each for each in indices]


def mixture(weights=(1, 1), **options):
    """By default, an epoch has 12 of the 18 samples of the first source."""
    return Mixture(zip([Numbers(18), Rest(6)], weights, strict=True), **options)


def plain(dataset, workers=0):
    return torch.utils.data.DataLoader(dataset, None, num_workers=workers, collate_fn=torch.tensor)


def rewound(loader):
    flat(loader)
    loader.dataset.set_epoch(0)
    return loader


def twice(loader):
    flat(loader)
    return loader


def validated(loader):
    module = Module()
    trainer().validate(module, loader, verbose=False)
    return module.validations


ONE_EPOCH = {
    "map": lambda it: torch.utils.data.DataLoader(MapDataset(it), 4),
    "indexed": lambda it: torch.utils.data.DataLoader(it, 4),
    "restart": lambda it: DataLoader(StreamingDataset(it, 4, restart=True)),
    "restart in workers": lambda it: plain(StreamingDataset(it, 4, restart=True), 1),
    "rewound": lambda it: rewound(DataLoader(StreamingDataset(it, 4))),
    "rewound workers": lambda it: rewound(plain(StreamingDataset(it, 4), 1)),
    "no set_epoch": lambda it: twice(plain(StreamingDataset(it, 4, shuffle=False), 1)),
    "validation": lambda it: validated(DataLoader(StreamingDataset(it, 4))),
}


@pytest.mark.parametrize("way", ONE_EPOCH)
def test_a_reader_of_one_epoch_gets_all_samples_or_an_error(way):
    assert sorted(flat(ONE_EPOCH[way](mixture((18, 6))))) == sorted(ALL)
    for partial in (mixture(), mixture((18, 6), length=16)):
        with pytest.raises(ValueError, match="has only 12 of the 18 samples of source 0"):
            flat(ONE_EPOCH[way](partial))


def test_short_epochs_reach_all_samples_unless_each_would_drop_some():
    def read(length, **options):
        dataset = StreamingDataset(mixture((18, 6), length=length), 4, **options)
        return sorted(flat(batch for _ in range(24 // length) for batch in dataset))

    assert read(6) == read(8, drop_last=True) == sorted(ALL)
    with pytest.raises(ValueError, match="would skip 2 of every 6 samples"):
        read(6, drop_last=True)


def test_a_look_at_the_data_and_a_rollback_are_no_repeats():
    loader = StatefulDataLoader(StreamingDataset(mixture(), 4), None)
    begun, state = flat(islice(loader, 2)), loader.state_dict()
    loader.dataset.set_epoch(0)
    whole = flat(loader)
    loader.load_state_dict(state)
    loader.dataset.set_epoch(0)
    assert begun + flat(loader) == whole


@pytest.mark.parametrize("options", [{"restart": True}, {"drop_last": True}])
def test_a_loaded_state_goes_on_as_it_began(options):
    first, second = (StreamingDataset(mixture(length=6), 4, **it) for it in ({}, options))
    second.load_state_dict(first.state_dict())
    assert next(iter(second)) == next(iter(first))


def test_files_that_are_named_twice_neither_begin_nor_join_a_run(store):
    def dataset(*names):
        pairs = [(Lines("corpus", name), 1) for name in names]
        return StreamingDataset(Mixture(pairs, allow_changes=True), 2)

    store.put("corpus", "a/0.jsonl", b"1\n2")
    both = dataset("a/", "a/*.jsonl")
    with pytest.raises(ValueError, match="named twice"):
        flat(both)
    with pytest.raises(ValueError, match="named twice"):
        both.load_state_dict(dataset("a/").state_dict())
    both.load_state_dict(both.state_dict())
    assert sorted(flat(both)) == [1, 1, 2, 2]


@pytest.mark.parametrize("workers", [0, 1])
def test_lightning_resumes_a_mixture_only_with_a_loader_that_advances(tmp_path, workers):
    first, second, saved = Module(), Module(), tmp_path / "step=6.ckpt"
    trainer(every(tmp_path), max_epochs=1).fit(first, DataLoader(StreamingDataset(mixture(), 4)))
    trainer(max_epochs=2).fit(second, DataLoader(StreamingDataset(mixture(), 4)), ckpt_path=saved)
    assert set(first.epochs[0] + second.epochs[1]) == ALL
    with pytest.raises(ValueError, match="Lightning has trained before"):
        trainer().fit(Module(), plain(StreamingDataset(mixture(), 4), workers), ckpt_path=saved)


def test_lightning_advances_workers_only_by_set_epoch():
    class Reloading(Module):
        def train_dataloader(self):
            dataset.set_epoch(self.current_epoch)
            return plain(dataset, 1)

    dataset, module = StreamingDataset(mixture(), 4), Reloading()
    trainer(reload_dataloaders_every_n_epochs=1).fit(module)
    assert set(flat(module.epochs.values())) == ALL
    with pytest.raises(RuntimeError, match="would read epoch 0 again"):
        trainer().fit(Module(), plain(StreamingDataset(mixture(), 4), 1))


@pytest.mark.parametrize("workers", [0, 1])
def test_a_loader_of_accelerate_goes_on_from_the_loaded_epoch(workers):
    alone, resumed = (StreamingDataset(mixture(), 4) for _ in range(2))
    alone.set_epoch(3)
    resumed.load_state_dict(alone.state_dict())
    loader = Accelerator(cpu=True).prepare(plain(resumed, workers))
    assert [flat(loader) for _ in range(3)] == [flat(alone) for _ in range(3)]


def test_a_trainer_may_train_anew(tmp_path):
    class Streaming(Trainer):
        def get_train_dataloader(self):
            return DataLoader(dataset)

    dataset, model = StreamingDataset(mixture(), 4, as_input), Model()
    for _ in range(2):
        Streaming(model, arguments(tmp_path, max_steps=6, save_strategy="no")).train()
    assert model.read[:24] == model.read[24:]


def test_a_source_that_joins_late_is_refused_at_the_first_batch(store):
    for split in ("test", "train"):
        store.put("corpus", f"d/{split}.jsonl", b"1\n")
    late = Mixture([(Numbers(18), 1), (Lines("corpus", "d"), {1000: 1})])
    with pytest.raises(ValueError, match="would be read together"):
        next(iter(StreamingDataset(late, 1)))
