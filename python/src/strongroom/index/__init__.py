"""The index of a data set: stored beside its shards, and read only where samples are needed.

    PREFIX/_KIND.srindex    catalog     sample -> shard, with its ETag       a tree of small nodes
    PREFIX/_KIND.X.srindex  an earlier catalog, for runs that began before shards were added
    FOLDER/_SHARD.srindex   table       sample of the shard -> its bytes     rows of 24 bytes

A shard is any object with samples. Each `Kind` of samples says which objects are its shards, and
what their tables hold. `build` and `renewal` write an index. `opening` and `selection` find it,
`coverage` compares it with its folder, `pins` finds an earlier one, and `lookup` reads it. A data
set without a stored index builds the same one in memory. docs/reference/formats/index.md specifies
the bytes.
"""
