"""The leaders of a table's tablets, which nodes name in their responses to misdirected writes."""

import bisect
import functools
import struct

PAYLOAD_KEY = b"tablets-routing-v1"
# Between their lengths: the bounds of a tablet's tokens, and its first replica, which leads it.
PAYLOAD = struct.Struct(">8xq4xq16x16s")
MASK = 2**64 - 1


def _mix(word: int) -> int:
    for factor in (0xFF51AFD7ED558CCD, 0xC4CEB9FE1A85EC53):
        word = (word ^ word >> 33) * factor & MASK
    return word ^ word >> 33


@functools.lru_cache(maxsize=1 << 17)
def token(key: bytes) -> int:
    """The Murmur3 token of a bigint. As Cassandra, it takes the bytes as signed."""
    word = 0
    for position, byte in enumerate(struct.unpack("8b", key)):
        word ^= byte << 8 * position
    word = word * 0x87C37B91114253D5 & MASK
    word = (word << 31 | word >> 33) * 0x4CF5AD432745937F & MASK
    first = (word ^ len(key)) + len(key) & MASK
    unsigned = _mix(first) + _mix(first + len(key) & MASK) & MASK
    return unsigned - (unsigned >> 63 << 64)


class Leaders:
    def __init__(self) -> None:
        # The last token of each known tablet, the one before its first, and the leader's host ID.
        self.tablets: list[tuple[int, int, bytes]] = []

    def learn(self, response: bytes) -> None:
        start, last, host_id = PAYLOAD.unpack_from(response.partition(PAYLOAD_KEY)[2])
        others = [tablet for tablet in self.tablets if tablet[0] <= start or last <= tablet[1]]
        self.tablets = sorted([*others, (last, start, host_id)])

    def find(self, key: bytes) -> bytes:
        """Returns the host ID, which is empty if no node has named it yet."""
        wanted = token(key)
        position = bisect.bisect_left(self.tablets, (wanted,))
        if position < len(self.tablets) and self.tablets[position][1] < wanted:
            return self.tablets[position][2]
        return b""
