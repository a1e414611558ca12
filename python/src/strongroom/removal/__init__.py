"""`python -m strongroom remove-rows`: makes the next data set version without some rows.

    values.py     which cells match            json_lines.py, parquet.py   search and rewrite
    files.py      which files are searched     replacement.py              stores a cleaned file
    versions.py   the cluster's calls          steps.py                    the order of it all
    report.py     the words, and the list for `--erase-list`

No state is kept. A rewrite gives the same bytes each time, so a file in the bucket is the work of
an interrupted command exactly if it has those bytes. Servers see files, and never a value.
"""
