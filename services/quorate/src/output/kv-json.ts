import type {
  DeleteResult,
  KeyValue,
  OperationResult,
  PutResult,
  RangeResult,
  ResponseHeader,
  TransactionResult,
} from "@quorate/client";
import { withoutZeros, type Json, type JsonObject } from "./output-format";

// The functions in this file produce the same JSON as `etcdctl -w json`: the messages of etcd's API, without
// zero values, and with bytes in base64.

export function rangeJson(result: RangeResult): JsonObject {
  const { keyValues, more, count } = result;
  return {
    header: headerJson(result.header),
    ...withoutZeros({ kvs: keyValues.map(keyValueJson), more, count }),
  };
}

export function putJson({ header, previous }: PutResult): JsonObject {
  return { header: headerJson(header), prev_kv: previous === undefined ? undefined : keyValueJson(previous) };
}

export function deleteJson({ header, deleted, previous }: DeleteResult): JsonObject {
  return { header: headerJson(header), ...withoutZeros({ deleted, prev_kvs: previous.map(keyValueJson) }) };
}

type ResponseNames = Readonly<Record<OperationResult["kind"], string>>;

/** The JSON field names for the results of a transaction's operations, as etcdctl 3.4 prints them. */
const RESPONSE_NAMES: ResponseNames = {
  put: "ResponsePut",
  range: "ResponseRange",
  delete: "ResponseDeleteRange",
  txn: "ResponseTxn",
};

export function transactionJson(
  { header, succeeded, results }: TransactionResult,
  responseFieldNames: ResponseNames = RESPONSE_NAMES,
): JsonObject {
  const responses = results.map((result) => ({
    Response: { [responseFieldNames[result.kind]]: operationJson(result, responseFieldNames) },
  }));
  return { header: headerJson(header), ...withoutZeros({ succeeded, responses }) };
}

function operationJson(result: OperationResult, responseFieldNames: ResponseNames): Json {
  switch (result.kind) {
    case "put":
      return putJson(result);
    case "range":
      return rangeJson(result);
    case "delete":
      return deleteJson(result);
    case "txn":
      return transactionJson(result, responseFieldNames);
  }
}

export function keyValueJson(kv: KeyValue): JsonObject {
  return withoutZeros({
    key: base64(kv.key),
    create_revision: kv.createRevision,
    mod_revision: kv.modRevision,
    version: kv.version,
    value: base64(kv.value),
    lease: kv.lease,
  });
}

export function base64(bytes: Uint8Array): string {
  return bytes.toBase64();
}

export function headerJson({ clusterId, memberId, revision, term }: ResponseHeader): JsonObject {
  return withoutZeros({ cluster_id: clusterId, member_id: memberId, revision, raft_term: term });
}
