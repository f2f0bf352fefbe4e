import type {
  DeleteResult,
  KeyValue,
  OperationResult,
  PutResult,
  RangeResult,
  ResponseHeader,
  TransactionResult,
} from "@quorate/client";
import type { Field } from "./output-format";

// The functions in this file convert results to the fields that `etcdctl -w fields` prints.

export function rangeFields({ header, keyValues, more, count }: RangeResult): Field[] {
  const keyFields = keyValues.flatMap((kv) => keyValueFields(kv));
  return [...headerFields(header), ...keyFields, ["More", more], ["Count", count]];
}

export function putFields({ header, previous }: PutResult): Field[] {
  return [...headerFields(header), ...(previous === undefined ? [] : keyValueFields(previous, "Prev"))];
}

export function deleteFields({ header, deleted, previous }: DeleteResult): Field[] {
  const previousFields = previous.flatMap((kv) => keyValueFields(kv, "Prev"));
  return [...headerFields(header), ["Deleted", deleted], ...previousFields];
}

export function transactionFields({ header, succeeded, results }: TransactionResult): Field[] {
  return [...headerFields(header), ["Succeeded", succeeded], ...results.flatMap(operationFields)];
}

function operationFields(result: OperationResult): Field[] {
  switch (result.kind) {
    case "put":
      return putFields(result);
    case "range":
      return rangeFields(result);
    case "delete":
      return deleteFields(result);
    case "txn":
      return transactionFields(result);
  }
}

export function keyValueFields(kv: KeyValue, fieldNamePrefix = ""): Field[] {
  return [
    [`${fieldNamePrefix}Key`, kv.key],
    [`${fieldNamePrefix}CreateRevision`, kv.createRevision],
    [`${fieldNamePrefix}ModRevision`, kv.modRevision],
    [`${fieldNamePrefix}Version`, kv.version],
    [`${fieldNamePrefix}Value`, kv.value],
    [`${fieldNamePrefix}Lease`, kv.lease],
  ];
}

export function headerFields({ clusterId, memberId, revision, term }: ResponseHeader): Field[] {
  return [
    ["ClusterID", clusterId],
    ["MemberID", memberId],
    ["Revision", revision],
    ["RaftTerm", term],
  ];
}
