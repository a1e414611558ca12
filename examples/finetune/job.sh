#!/bin/sh
# job.sh MODEL_VERSION BUCKET RUN: mounts a model, and runs finetune.py on two ranks.
set -eu
folder=$(mktemp -d)
strongroom mount "$1" "$folder" --background
trap 'fusermount3 -quz "$folder" || true; rmdir "$folder"' EXIT
# After SIGTERM to the job, this shell waits for the last checkpoint.
trap : TERM
export TORCH_ELASTIC_SHUTDOWN_TIMEOUT=120
torchrun --nproc-per-node=2 "$(dirname "$0")/finetune.py" "$folder" "$2" "$3"
