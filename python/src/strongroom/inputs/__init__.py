"""Which data set versions a run has read. Its checkpoints and models keep that in `.srinputs`.

    record    the record and its bytes
    process   the record of this process, of its workers, and of the other ranks
    mounts    notices that the program reads a mount
    stored    notes what a client reads, and reads and writes the records in a store
    told      `strongroom.note_input`

A record may name a version of which the run has read little or nothing. None of this needs PyTorch.
"""
