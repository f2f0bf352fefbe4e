import type { KeyValue, ResponseHeader } from "@quorate/client";
import { wireId, type etcdserverpb, type mvccpb } from "@quorate/wire";

export function wireHeader(header: ResponseHeader): etcdserverpb.ResponseHeader.$Properties {
  const { clusterId, memberId, revision, term } = header;
  return { clusterId: wireId(clusterId), memberId: wireId(memberId), revision, raftTerm: term };
}

export function wireKeyValue(keyValue: KeyValue): mvccpb.KeyValue.$Properties {
  const { key, value, createRevision, modRevision, version, lease } = keyValue;
  return { key, value, createRevision, modRevision, version, lease: wireId(lease) };
}
