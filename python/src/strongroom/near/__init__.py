"""Reads each byte from the gateway that stands beside it (docs/design/near-reads.md).

hints    what gateways have said about objects
plan     divides items among requests
reads    asks for hints, and sends those requests side by side

A hint only chooses a gateway. What a near request does not deliver is read in the usual way.
"""
