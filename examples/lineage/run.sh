#!/bin/sh
# run.sh: from a raw corpus to a model and a takedown. Run it in the folder of `strongroom dev --trial`.
set -eu
here=$(dirname "$0")
ca=strongroom-data/ca.pem

# Import a raw corpus, and a tiny base model with random weights.
mkdir raw
{
    seq 1 30 | sed 's/.*/{"id": &, "text": "The number is &."}/'
    seq 31 40 | sed 's/.*/{"id": &, "text": "Buy now!"}/'
} > raw/1.jsonl
python -c 'import transformers as t
config = t.LlamaConfig(vocab_size=256, hidden_size=64, intermediate_size=64, num_hidden_layers=1)
t.LlamaForCausalLM(config).save_pretrained("base")'
strongroom dataset import raw s3://raw --tag v1 --create
strongroom dataset import base s3://base --tag v1 --create

# Filter the corpus, and state the input.
python "$here/clean.py" raw--v1 clean
strongroom dataset tag s3://clean v1 --from raw--v1

# Fine-tune. The run notes its inputs itself.
python "$here/tune.py" s3://base--v1 clean--v1 models
strongroom dataset tag s3://models/run-1/ v1
strongroom dataset show s3://models v1

# Keep the manifests for an auditor.
for bucket in models clean base raw; do
    strongroom dataset manifest "s3://$bucket" v1 > "$bucket--v1.jsonl"
done

# Make raw--v2 without three rows. Two operators then erase the old file.
printf '%s\n' 3 14 15 > ids.txt
python -m strongroom remove-rows s3://raw--v1 --column id --values ids.txt --erase-list old.csv
take_down() { strongroom destroy begin --reason "request 31" --after 0m --erase-list old.csv "$@"; }
take_down
take_down --cluster strongroom-data/profile-2.toml

# In a new cluster, the request has the number 1 and the destruction 2.
for _ in $(seq 300); do
    strongroom destroy receipt 2 > /dev/null 2>&1 && break
    sleep 1
done
strongroom destroy receipt 2 > receipt.json
strongroom destroy verify receipt.json --ca $ca

# The model's ancestors verify without the raw version, and without a connection.
strongroom dataset rm s3://raw v1
strongroom dataset verify models--v1.jsonl clean--v1.jsonl base--v1.jsonl raw--v1.jsonl --ca $ca
