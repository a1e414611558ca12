’ƒ¤card«# Corpus
Ã¤¦source©an import¦parent‚¤nameªbucket--v2¨identityÙ 1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d€