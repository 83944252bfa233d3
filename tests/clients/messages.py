"""Encodes any request and decodes its response, from the message definitions in Apache Kafka's client jar.

A message is a dict with Kafka's field names. An omitted field has its default, and a field that the version lacks is
left out. Tagged fields are neither written nor read.
"""
import functools
import json
import pathlib
import re
import struct
import zipfile

import raw

from broker import KAFKA_LIB

NUMBERS = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q", "float64": "d"}
ERROR_CODE = {"name": "ErrorCode", "type": "int16", "versions": "0+"}
ERROR = [ERROR_CODE, {"name": "ErrorMessage", "type": "string", "versions": "0+"}]


def _fields(**types):
    return [{"name": name, "type": kind, "versions": "0+", "fields": []} for name, kind in types.items()]


def _nested(name, fields, *more):
    return {"name": name, "type": f"[]{name}", "versions": "0+", "fields": [*fields, *more]}


def _list(name, **types):
    return _nested(name, _fields(**types))


# kq's own APIs: the key, and the fields of the request and of the response.
OWN_APIS = {
    "QuorumMessage": (16000, [{"name": "Message", "type": "bytes", "versions": "0+"}], []),
    "ObserveQuorum": (16001, [
        {"name": "Observer", "type": "int64", "versions": "0+"},
        {"name": "Messages", "type": "[]Message", "versions": "0+", "fields": []},
    ], []),
    "TransferQuorumLeader": (16002, [{"name": "VoterId", "type": "int32", "versions": "0+"}], ERROR),
    # The items of these APIs' lists are not declared, because a refusal has none.
    "AlterMirror": (16003, _fields(Name="string", Action="int8", ValidateOnly="bool", Settings="[]Setting",
                                   SourceSettings="[]Setting", Topics="[]string", Skips="[]Skip"), ERROR),
    "DescribeMirrors": (16004, _fields(Names="[]string"), ERROR + _fields(Mirrors="[]Mirror")),
    "ReportMirrors": (16005, _fields(BrokerId="int32", Mirrors="[]Mirror"), [ERROR_CODE, *_fields(Mirrors="[]Mirror")]),
    "ExportScramCredentials": (16006, [], [ERROR_CODE, *_fields(Credentials="[]Credential")]),
    "RepairReplica": (16023, _fields(BrokerId="int32", TopicId="uuid", PartitionIndex="int32", Action="int8",
                                     StartOffset="int64", EndOffset="int64"), [ERROR_CODE, *_fields(Batches="bytes")]),
    "ScrubLogs": (16024, _fields(Topic="string", Start="bool", GiveUp="[]LostRange"), [ERROR_CODE, *_fields(
        IncarnationId="uuid", IsRunning="bool", CheckedBytes="int64", TotalBytes="int64", Ranges="[]Range")]),
    "ListBackups": (16010, _fields(BackupId="uuid"), ERROR + _fields(Backups="[]Backup")),
    "FetchBackupOffsets": (16011, _fields(BackupId="uuid", TopicIds="[]uuid"),
                           ERROR + _fields(Offsets="[]Offset", Warnings="[]string")),
    "RestoreBackup": (16012, _fields(RequestId="int64", BackupId="uuid", ValidateOnly="bool", Configs="bool",
                                     Security="bool", Copy="bool", Until="int64", Topics="[]Topic"),
                      ERROR + _fields(IsDone="bool", Topics="[]Topic")),
    "ReportBackup": (16013, _fields(BrokerId="int32", Point="int64", CompletedPhase="int8", Leaders="int64",
                                    HasFailed="bool", Problem="string", Defaults="[]string"),
                     [ERROR_CODE, *_fields(Point="int64", Phase="int8", LastPoint="int64", AgeMs="int64", Problem="string")]),
    "AlterDemotion": (16020, _fields(BrokerId="int32", IsDemoted="bool"), ERROR),
    "DescribeDemotions": (16021, [], [ERROR_CODE, *_fields(Brokers="[]Broker")]),
    "DescribeBackup": (16014, [], [ERROR_CODE, *_fields(
        IsActive="bool", LastPoint="int64", AgeMs="int64", MaxAgeMs="int64", Problem="string", Restores="[]string")]),
    "AlterBackup": (16015, _fields(BegunRestores="[]string", EndedRestores="[]string", ResetStore="bool"),
                    ERROR + _fields(Point="int64")),
    "HealCluster": (16022, _fields(Action="int8", BrokerId="int32", DurationMs="int64"),
                    ERROR + _fields(IsEnabled="bool", IsPaused="bool") + [
                        _list("Moves", Topic="string", Partition="int32", SourceId="int32", TargetId="int32",
                              SizeBytes="int64", Cause="string"),
                        _list("Waits", BrokerId="int32", Cause="string", Replicas="int32", Reason="string",
                              Detail="string", Hint="string")]),
    "VerifyBackup": (16016, _fields(BackupId="uuid", TopicId="uuid", PartitionIndex="int32", Offset="int64"),
                     ERROR + _fields(PointAt="int64", CopiedFrom="uuid", NextOffset="int64", Gaps="[]Gap")),
    "DescribeRemoteLogs": (16019, _fields(Topics="[]string"), [ERROR_CODE, *_fields(
        StoreUrl="string", StoreError="string", BackupAgeMs="int64", BackupMaxAgeMs="int64", Partitions="[]Partition")]),
    "DescribeHealth": (16025, _fields(OfController="bool"), [ERROR_CODE, _list(
        "Problems", NodeId="int32", IsBroker="bool", Kind="string", IsWarning="bool", Cause="string", Hint="string")]),
    "DescribeShareWaits": (16026, _fields(GroupId="string"), [ERROR_CODE, *_fields(Partitions="[]Partition")]),
    "ManageSetAside": (16027, _fields(Action="int8", Topic="string", Path="string", Segment="int64", Position="int64"),
                       ERROR + _fields(IsComplete="bool", Entries="[]Entry", Batches="bytes", DamagedBytes="int64",
                                       NextSegment="int64", NextPosition="int64")),
    "ManageSwitch": (16029, _fields(Name="string", Action="int8", Epoch="int64", Command="string", IsGoal="bool",
                                    IsPrimary="bool", RebuiltSource="string", Topics="[]string", Entries="[]string"),
                     ERROR + _fields(Epoch="int64", Command="string", IsPrimary="bool", IsSourceRebuilt="bool",
                                     Topics="[]string", Entries="[]string", HasUnlistedEntries="bool",
                                     PartialTopics="[]string", Origins="[]uuid")),
    "ExportShareState": (16030, _fields(GroupId="string"), [ERROR_CODE, *_fields(Partitions="[]Partition")]),
    "ImportShareState": (16031, _fields(GroupId="string", Partitions="[]Partition"), [ERROR_CODE]),
    "ReconcileShareState": (16032, [*_fields(GroupId="string"), _nested(
        "Topics", _fields(TopicId="uuid"), _list("Partitions", Partition="int32", LeaderEpoch="int32", EndOffset="int64",
                                                 Epochs="[]Epoch"))],
        [_nested("Results", _fields(TopicId="uuid"), _nested("Partitions", _fields(Partition="int32"), *ERROR))]),
    "DescribeShareDrops": (16033, _fields(GroupId="string"), [ERROR_CODE, *_fields(Topics="[]Topic")]),
    "DescribeOwners": (16034, _fields(Kinds="[]string"), [ERROR_CODE, *_fields(CanRecord="bool", Resources="[]Resource")]),
    "AlterOwners": (16035, [*_fields(ValidateOnly="bool"), _list(
        "Changes", Kind="string", Name="string", Item="string", Owner="string", Value="string")], ERROR),
    "DescribeClients": (16036, _fields(Cursor="int64", Topics="[]uuid"),
                        [ERROR_CODE, *_fields(NextCursor="int64", Connections="[]Connection", Refusals="[]Refusal")]),
    "DescribeTopicUsage": (16037, _fields(Topics="[]uuid"), [ERROR_CODE, *_fields(Topics="[]Topic")]),
    "DescribeLagTimes": (16038, [_list("Positions", TopicId="uuid", PartitionIndex="int32", Offset="int64", ShareGroup="string")],
                         [ERROR_CODE, _list("Times", ErrorCode="int16", AgeMs="int64", RetentionRatio="float64",
                                            IsEstimate="bool")]),
    "EraseRecords": (16028, _fields(Step="int8", Topic="string", DeletedId="uuid"), ERROR + _fields(Pending="string")),
}


@functools.cache
def _jar():
    return zipfile.ZipFile(next(pathlib.Path(KAFKA_LIB).glob("kafka-clients-*.jar")))


@functools.cache
def definition(api, kind="Request"):
    if api in OWN_APIS:
        key, request, response = OWN_APIS[api]
        fields = request if kind == "Request" else response
        return {"apiKey": key, "validVersions": "0", "flexibleVersions": "0+", "fields": fields}
    return _read_definition(_jar(), api, kind)


def _read_definition(jar, api, kind):
    text = jar.read(f"common/message/{api}{kind}.json").decode()
    return json.loads(re.sub(r"(?m)^\s*//.*$", "", text))


@functools.cache
def _definition_at(api, kind, version):
    """Kafka 3.9 defines the versions that Kafka 4 removed."""
    current = definition(api, kind)
    if version >= int(current["validVersions"].split("-")[0]):
        return current
    with zipfile.ZipFile(pathlib.Path(KAFKA_LIB).parent / "kafka-clients-3.9.1.jar") as jar:
        return _read_definition(jar, api, kind)


def latest_version(api):
    """The highest stable version."""
    request = definition(api)
    return int(request["validVersions"].split("-")[-1]) - request.get("latestVersionUnstable", False)


def _contains(versions, version):
    if versions == "none":
        return False
    low, _, high = versions.removesuffix("+").partition("-")
    return int(low) <= version and (versions.endswith("+") or version <= int(high or low))


class Codec:
    """One version of one request or response."""

    def __init__(self, message, version):
        self.version, self.fields = version, message["fields"]
        self.flexible = _contains(message["flexibleVersions"], version)
        self.common = {common["name"]: common["fields"] for common in message.get("commonStructs", [])}

    def untagged(self, fields):
        return [field for field in fields if _contains(field["versions"], self.version) and "tag" not in field]

    def is_nullable(self, field):
        return _contains(field.get("nullableVersions", "none"), self.version)

    def members(self, field, kind):
        return field["fields"] if "fields" in field else self.common[kind]

    def default(self, field):
        kind, text = field["type"], str(field.get("default", ""))
        if text == "null" and self.is_nullable(field):
            return None
        if kind in NUMBERS:
            return text.lower() == "true" if kind == "bool" else int(text or "0", 0)
        return {"string": text, "bytes": b"", "records": b"", "uuid": raw.NO_ID}.get(kind, [])

    def write_struct(self, w, fields, values):
        assert set(values) <= {field["name"] for field in fields}, f"unknown field in {values}"
        for field in self.untagged(fields):
            self.write(w, field, field["type"], values.get(field["name"], self.default(field)))
        w.tags()

    def write(self, w, field, kind, value):
        if kind.startswith("[]"):
            w.array(value, lambda item: self.write(w, field, kind[2:], item))
        elif kind in NUMBERS:
            w.put(NUMBERS[kind], value)
        elif kind in ("string", "bytes", "records", "uuid"):
            {"string": w.str, "uuid": w.raw}.get(kind, w.bytes)(value)
        else:
            if kind == field["type"] and self.is_nullable(field):
                w.i8(-1 if value is None else 1)
            if value is not None:
                self.write_struct(w, self.members(field, kind), value)

    def read_struct(self, r, fields):
        values = {field["name"]: self.read(r, field, field["type"]) for field in self.untagged(fields)}
        r.tags()
        return values

    def read(self, r, field, kind):
        if kind.startswith("[]"):
            return r.array(lambda: self.read(r, field, kind[2:]))
        if kind in NUMBERS:
            return r.get(NUMBERS[kind])
        if kind in ("string", "bytes", "records", "uuid"):
            return {"string": r.str, "uuid": lambda: r.take(16)}.get(kind, r.bytes)()
        if kind == field["type"] and self.is_nullable(field) and r.i8() < 0:
            return None
        return self.read_struct(r, self.members(field, kind))


def encode_request(api, version, correlation_id, fields):
    """The header and the body, without the length prefix."""
    codec = Codec(_definition_at(api, "Request", version), version)
    w = raw.W().i16(definition(api)["apiKey"]).i16(version).i32(correlation_id).str("raw")
    w.flex = codec.flexible
    codec.write_struct(w.tags(), codec.fields, fields)
    return bytes(w.b)


def call(conn, api, version=None, **fields):
    """Sends a request on a raw.Conn, by default in the latest version, and returns the response."""
    version = latest_version(api) if version is None else version
    conn.correlation += 1
    conn.send_frame(encode_request(api, version, conn.correlation, fields))
    codec = Codec(_definition_at(api, "Response", version), version)
    r = raw.R(conn.exactly(struct.unpack(">i", conn.exactly(4))[0]), codec.flexible)
    assert r.i32() == conn.correlation, f"the {api} response has another correlation id"
    if api != "ApiVersions":
        r.tags()
    response = codec.read_struct(r, codec.fields)
    r.end()
    return response


def error_codes(value):
    """Every error code of a response, zeros included, in wire order."""
    if isinstance(value, list):
        return [code for item in value for code in error_codes(item)]
    if isinstance(value, dict):
        nested = ([item] if name.endswith("ErrorCode") else error_codes(item) for name, item in value.items())
        return [code for codes in nested for code in codes]
    return []
