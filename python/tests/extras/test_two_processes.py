# mypy: allow-untyped-defs, allow-untyped-calls, no-check-untyped-defs
"""What two ranks must find out together. Each rank is a forked process."""

import gzip
import multiprocessing
import os
import socket

import lightning
import pytest
import torch
import torch.distributed as dist
from lightning.fabric.strategies import ModelParallelStrategy as FabricStrategy
from lightning.pytorch.strategies import ModelParallelStrategy

from strongroom import Client, Lines
from strongroom.torch import DataLoader, StreamingDataset

pytestmark = pytest.mark.filterwarnings("ignore")


def lines(numbers):
    return "\n".join(map(str, numbers)).encode()


def on_two_ranks(program):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])
    context = multiprocessing.get_context("fork")
    results = context.Manager().dict()

    def run(rank):
        os.environ.update(RANK=str(rank), LOCAL_RANK=str(rank), WORLD_SIZE="2")
        os.environ.update(MASTER_ADDR="127.0.0.1", MASTER_PORT=port, GLOO_SOCKET_IFNAME="lo")
        results[rank] = program(rank)
        dist.barrier()

    ranks = [context.Process(target=run, args=(rank,)) for rank in range(2)]
    for rank in ranks:
        rank.start()
    for rank in ranks:
        rank.join(300)
        rank.kill()
    return results[0], results[1]


def numbers(loader):
    return [number for batch in loader for number in batch.tolist()]


def with_trainer(loader):
    class Module(lightning.LightningModule):
        def configure_model(self):
            self.layer = torch.nn.Linear(1, 1)

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), lr=0)

        def training_step(self, batch):
            seen.append(batch)
            return self.layer(batch.float()[:, None]).sum()

    seen = []
    strategy = ModelParallelStrategy(data_parallel_size=1, tensor_parallel_size=2)
    options = {"accelerator": "cpu", "devices": 2, "strategy": strategy}
    lightning.Trainer(**options, max_epochs=1, barebones=True).fit(Module(), loader)
    return numbers(seen)


def with_fabric(loader):
    strategy = FabricStrategy(lambda model, _: model, data_parallel_size=1, tensor_parallel_size=2)
    fabric = lightning.Fabric(accelerator="cpu", devices=2, strategy=strategy)
    fabric.launch()
    return numbers(fabric.setup_dataloaders(loader))


@pytest.mark.parametrize("train", [with_trainer, with_fabric])
def test_the_halves_of_a_replica_get_the_same_batches(store, train):
    store.put("corpus", "0.jsonl", lines(range(20)))
    first, second = on_two_ranks(lambda _: train(DataLoader(StreamingDataset(Lines("corpus"), 4))))
    assert first == second and sorted(first) == list(range(20))


def test_ranks_take_the_same_new_files(store):
    """Method: a further file arrives between the calls of the two ranks."""

    def program(rank):
        dist.init_process_group("gloo")
        dataset = StreamingDataset(Lines("corpus"), 2)
        for turn in range(2):
            dist.barrier()
            if turn == rank:
                body = lines(range(20 + 10 * turn, 30 + 10 * turn))
                Client().s3.put_object(Bucket="corpus", Key=f"{turn + 1}.jsonl", Body=body)
                dataset.take_new_files()
        return numbers(DataLoader(dataset))

    store.put("corpus", "0.jsonl", lines(range(20)))
    first, second = on_two_ranks(program)
    assert sorted(first + second) == list(range(30))


def test_ranks_with_different_workers_share_one_order_of_compressed_files(store):
    def program(rank):
        dist.init_process_group("gloo")
        return numbers(DataLoader(StreamingDataset(Lines("corpus"), 4), num_workers=2 * rank))

    for first in range(0, 240, 20):
        store.put("corpus", f"{first}.jsonl.gz", gzip.compress(lines(range(first, first + 20))))
    first, second = on_two_ranks(program)
    assert sorted(first + second) == list(range(240))
