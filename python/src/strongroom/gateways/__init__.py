"""Spreads requests over the gateways of a store, and leaves those that hang or drain.

endpoints     the addresses that a user gives, and what their names resolve to
gateway       what is known about one gateway
nearness      its id in hints, and its pace
lease         one request at one gateway, and its socket
balancer      chooses a gateway for each request, and watches those that requests wait for
connections   sends through urllib3 to the chosen address, and probes
routing       joins these to a client of botocore
aio           the same for aiobotocore
"""
