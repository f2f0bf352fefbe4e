import { Type } from "protobufjs/light";
import { encodeBatchRequest } from "../calls/batch";
import { declaredRpcs, rpcSchemaOf } from "../operations/declared-rpcs";
import { parseJson, TooManyEntriesError } from "./json";
import { findMessageType } from "./json-schema";
import {
  BATCH_LISTS,
  hasMoreEntries,
  REQUEST_LISTS,
  WATCH_COMMAND_LISTS,
  type ListFields,
} from "./list-entries";
import { etcdserverpb, quorate } from "../encoding/messages";

const many = <T>(count: number, entry: T): T[] => Array<T>(count).fill(entry);
const txn = (request: etcdserverpb.TxnRequest.$Properties) =>
  etcdserverpb.TxnRequest.encode(request).finish();
const TXN = REQUEST_LISTS["etcdserverpb.TxnRequest"]!;

describe("hasMoreEntries", () => {
  const nested = txn({ compare: many(3, {}), failure: many(2, { requestTxn: { success: many(4, {}) } }) });
  const { WatchControl, RevisionTimesRequest } = quorate.api.v1;

  it.each<[string, Uint8Array, ListFields, number]>([
    ["a nested transaction", nested, TXN, 13],
    ["a batch", encodeBatchRequest(many(2, { kind: "txn", bytes: nested })), BATCH_LISTS, 2 * (12 + 13)],
    ["empty calls", Buffer.from("0a000a00", "hex"), BATCH_LISTS, 24],
    [
      "numbers",
      RevisionTimesRequest.encode({ revisions: [1, 300, 70_000] }).finish(),
      { 1: { entries: "packed" } },
      3,
    ],
    [
      "commands",
      WatchControl.encode({ commands: many(2, { progress: { watchers: [1, 2] } }) }).finish(),
      WATCH_COMMAND_LISTS,
      6,
    ],
    ["a message that breaks off", Buffer.concat([nested, Uint8Array.of(0x12, 0x80)]), TXN, 13],
  ])("counts %s", (_, message, lists, entries) => {
    expect([entries - 1, entries].map((max) => hasMoreEntries(message, lists, max))).toEqual([true, false]);
  });

  it("knows the lists of every request", () => {
    const paths = (type: Type, depth: number): string[] =>
      type.fieldsArray.flatMap((field) => {
        const { id, repeated, resolvedType } = field.resolve();
        const inner = resolvedType instanceof Type && depth > 0 ? paths(resolvedType, depth - 1) : [];
        return [...(repeated ? [`${id}`] : []), ...inner.map((path) => `${id}.${path}`)];
      });
    const known = (lists: ListFields, depth: number): string[] =>
      Object.keys(lists).flatMap((id) => {
        const { entries, inner } = lists[Number(id)]!;
        const below = inner !== undefined && depth > 0 ? known(inner, depth - 1) : [];
        return [...(entries === 0 ? [] : [id]), ...below.map((path) => `${id}.${path}`)];
      });
    for (const { name } of declaredRpcs()) {
      const { request } = rpcSchemaOf(name);
      expect([request, known(REQUEST_LISTS[request] ?? {}, 4)]).toEqual([
        request,
        paths(findMessageType(request), 4),
      ]);
    }
  });
});

describe("parseJson", () => {
  it("counts the different sequences of field names, which cost much more than fields", () => {
    const list = (item: (at: number) => string): string =>
      Array.from({ length: 60_000 }, (_, at) => item(at)).join();
    const refusal = "different sequences of field names";
    expect(() => parseJson(`{${list((at) => `"${at}x":0`)}}`)).toThrow(refusal);
    expect(() => parseJson(`[${list((at) => `{"a${at % 250}":0,"b${Math.floor(at / 250)}":0}`)}]`)).toThrow(
      refusal,
    );
    expect(parseJson(`[${list((at) => `{"request_put":{"key":"${at}:","lease":${at}}}`)}]`)).toHaveLength(
      60_000,
    );
  });

  it("counts the entries of all lists, and the fields of all objects", () => {
    const text = '{"a":[1,[2,3]],"b":"[,,,]"}';
    expect(parseJson(text, 4)).toEqual(JSON.parse(text));
    expect(() => parseJson(text, 3)).toThrow(TooManyEntriesError);
    expect(() => parseJson('{"a":1,"b":1,"c":{"d":1,"e":1,"f":1}}', 1)).toThrow(TooManyEntriesError);
  });
});
