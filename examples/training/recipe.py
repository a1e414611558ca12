"""What the model is trained on. `train.py` follows it, and `compare.py` checks that."""

WEIGHTS = {"code": 6, "prose": 3, "other": 1}
"""By the folder of a source."""
STRIDE = 64
"""Tokens from one window to the next."""
STEP_SAMPLES = 32
"""On all ranks together."""
EPOCH_STEPS = 300
