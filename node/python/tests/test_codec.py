"""Bytes that are not UTF-8."""

from itertools import product

from driftless._codec import decode_word, encode_word, to_bytes


def test_any_two_bytes_survive_percent_encoding():
    raw = bytes(byte for pair in product(range(256), repeat=2) for byte in pair) + b"=41%41= \n="
    assert to_bytes(decode_word(encode_word(raw))) == raw
