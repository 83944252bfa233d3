"""A broker whose system clock is corrected while it runs."""
import contextlib
import time

import pytest
from backups import create, kq, until
from conftest import KIND
from kdc import shifted_clock

from broker import Broker

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka logs no change of the clock")


def test_timestamps_follow_a_corrected_clock(tmp_path):
    clock = tmp_path / "clock"
    clock.write_text("+8h")
    with contextlib.closing(Broker("kqd", tmp_path / "broker")) as broker:
        broker.environment |= shifted_clock(0) | {"FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1"}
        del broker.environment["FAKETIME"]
        create(broker.start(), "stamped", {"message.timestamp.type": "LogAppendTime"})
        kq(broker, "produce stamped", "before")
        (tmp_path / "corrected").write_text("+0")
        (tmp_path / "corrected").replace(clock)
        kq(broker, "produce stamped", "after")
        stamps = kq(broker, r"consume stamped --from-beginning -e -f %T\n").split()
        assert [round((int(stamp) / 1000 - time.time()) / 3600) for stamp in stamps] == [8, 0]
        until(lambda: "the system clock was changed" in broker.tail(50), "the broker logs the change")
        broker.stop()
