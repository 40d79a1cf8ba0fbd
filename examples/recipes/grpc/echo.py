"""Serves a method that returns its request, or without an argument calls it."""

import sys
from concurrent.futures import ThreadPoolExecutor

import grpc

if sys.argv[1:]:
    methods = {"Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
    handler = grpc.method_handlers_generic_handler("Service", methods)
    server = grpc.server(ThreadPoolExecutor(2), [handler])
    server.add_insecure_port("0.0.0.0:5000")
    server.start()
    server.wait_for_termination()
else:
    print(grpc.insecure_channel("server:5000").unary_unary("/Service/Echo")(b"hello").decode())
