import { utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { mvccpb } from "@quorate/protocol";
import type { WatcherNumber, WatchItem } from "@quorate/watch";
import { JsonWatch } from "./json-watch";
import { JsonRequestError, readJsonRequest } from "./json-request";

const origin = { clusterId: 1n, memberId: 2n, term: 3, authVersion: 2 };
const watchers = [1 as WatcherNumber];

function put(key: string, revision: number): Uint8Array {
  const kv = {
    key: utf8(key),
    value: utf8("v"),
    modRevision: revision,
    createRevision: revision,
    version: 1,
  };
  return mvccpb.Event.encode({ kv }).finish();
}

function events(next: number, encoded: readonly Uint8Array[], nextSub?: number): WatchItem {
  const part = nextSub === undefined ? {} : { nextSub };
  return {
    kind: "events",
    watchers,
    revision: (next - 1) as Revision,
    next: next as Revision,
    events: encoded,
    ...part,
  };
}

interface Message {
  readonly sequence: number;
  readonly next_revision: string;
  readonly header: { readonly revision: string };
  readonly events: readonly { readonly kv: { readonly key: string } }[];
}

/** A watch in which each event has a message of its own. */
function open(request: object): { readonly sent: (item: WatchItem) => Message[] } {
  const read = readJsonRequest(utf8(JSON.stringify(request)), "text/json");
  const watch = new JsonWatch(read, { messageBytes: 1, watchBytes: 1000 });
  return { sent: (item) => [...watch.messages(item, origin)].map((text) => JSON.parse(text) as Message) };
}

/** The keys of each message, and where its subscriber goes on. */
function shortly(messages: readonly Message[]): unknown[] {
  return messages.map((message) => [
    message.sequence,
    message.events.map(({ kv }) => kv.key).join(),
    message.next_revision,
  ]);
}

describe("JsonWatch", () => {
  it("numbers its messages, and tells with each where to go on, also within a revision", () => {
    const { sent } = open({ key: "", prefix: true, start_revision: 4 });
    expect(shortly(sent(events(6, [put("a", 4), put("b", 5), put("c", 5)])))).toEqual([
      [1, "a", "4.1"],
      [2, "b", "5.1"],
      [3, "c", "6"],
    ]);
  });

  it("keeps the revision in each header below the events that are still to come", () => {
    const { sent } = open({ key: "", prefix: true, start_revision: 4 });
    const messages = sent(events(8, [put("a", 4), put("b", 7), put("c", 7)]));
    expect(messages.map(({ header }) => header.revision)).toEqual(["6", "6", "7"]);
  });

  it("names in a heartbeat the store's revision only once it has caught up", () => {
    const request = readJsonRequest(utf8('{"key":"a","start_revision":4}'), "text/json");
    const watch = new JsonWatch(request, { messageBytes: 1, watchBytes: 1000 });
    const heartbeats = [true, false].map((isBehind) => watch.heartbeat(9 as Revision, isBehind, origin));
    expect(heartbeats.map((text) => (JSON.parse(text) as Message).header.revision)).toEqual(["3", "9"]);
  });

  it("goes on exactly after the last message that arrived, wherever one is lost", () => {
    const history = [put("a", 5), put("b", 5), put("c", 5), put("d", 6)];
    const keysOf = (messages: readonly Message[]) =>
      messages.map(({ events: [event] }) => event?.kv.key).join("");
    const all = open({ key: "", prefix: true, start_revision: 5 }).sent(events(7, history));
    expect(keysOf(all)).toBe("abcd");
    all.forEach(({ next_revision: from }, at) => {
      const { sent } = open({ key: "", prefix: true, start_revision: from });
      const left = history.slice(from === "7" ? 4 : from === "6" ? 3 : 0); // the store sends whole revisions
      expect(keysOf(sent(events(7, left)))).toBe("abcd".slice(at + 1));
    });
  });

  it("counts the events of a revision over all of its parts", () => {
    const { sent } = open({ key: "", prefix: true, start_revision: "5.3" });
    expect(sent(events(5, [put("a", 5), put("b", 5)], 2))).toEqual([]);
    expect(shortly(sent(events(6, [put("c", 5), put("d", 5)])))).toEqual([[1, "d", "6"]]);
  });

  it("ends with the compacted revision, and says what to do", () => {
    const { sent } = open({ key: "a", start_revision: 2 });
    const compacted = { kind: "compacted", watcher: watchers[0]!, compactRevision: 9 as Revision } as const;
    expect(sent(compacted)).toEqual([
      expect.objectContaining({ sequence: 1, canceled: true, compact_revision: "9" }),
    ]);
  });
});

describe("readJsonRequest", () => {
  const read = (json: string) => readJsonRequest(utf8(json), "text/json");

  it.each([
    ['{"key":"a/","prefix":true}', "a/", "a0"],
    ['{"key":"a","range_end":"c"}', "a", "c"],
    ['{"prefix":true}', "\0", "\0"],
    ['{"create_request":{"key":"a"}}', "a", undefined],
  ])("reads the range of %s", (json, key, rangeEnd) => {
    const { range } = read(json).spec;
    expect(range).toEqual({
      key: utf8(key),
      rangeEnd: rangeEnd === undefined ? undefined : utf8(rangeEnd),
    });
  });

  it.each([
    ["[]", "must be an object"],
    ['{"key":"a","start_revision":-99999999999999999999}', "it must be a revision"],
    ['{"key":"a","start_revision":[99999999999999999999]}', "it must be a revision"],
    ["{", "Cannot read the request"],
    ['{"key":"a","prefx":true}', "prefx: unknown field"],
    ['{"key":"a","prefix":1}', "prefix"],
    ['{"key":"a","prefix":true,"range_end":"b"}', "only one of them"],
    ['{"key":"b","range_end":"a"}', "range_end"],
    ['{"key":"a","start_revision":-1}', "start_revision"],
    ['{"key":"a","start_revision":"5.x"}', "start_revision"],
    ['{"key":5}', "key"],
  ])("refuses %s", (json, reason) => {
    expect(() => read(json)).toThrow(JsonRequestError);
    expect(() => read(json)).toThrow(reason);
  });
});
