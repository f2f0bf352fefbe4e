import {
  authVersionOf,
  changeAuth,
  encodeAuth,
  INITIAL_AUTH_STATE,
  type AuthCommand,
  type AuthState,
} from "@quorate/auth";
import { encodedPayload, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { ClientMemory, NO_PRESSURE } from "@quorate/memory";
import type { Revision } from "@quorate/mvcc";
import { decodeWatchDelivery, mvccpb, parseClusterName } from "@quorate/protocol";
import { createLogger, NO_TRACER } from "@quorate/telemetry";
import { newTokenProvider } from "@quorate/tokens";
import type { SourceId, StreamId, WatchCommand, WatcherNumber } from "@quorate/watch";
import { Subjects, type FeedPosition } from "@quorate/wire";
import { readJsonRequest } from "../json/json-request";
import type { Application } from "../watch-permissions";
import { FanoutActor, type FanoutMessage } from "./fanout-actor";

/** Far from the ids of the streams below. */
const SOURCE = (2n ** 40n) as SourceId;
const ANYBODY: Application = { token: undefined };

const revision = 10 as Revision;
const compactRevision = -1 as Revision;
const range = { key: utf8("a"), rangeEnd: undefined };

const create: Extract<WatchCommand, { kind: "create" }> = {
  kind: "create",
  watcher: 1 as WatcherNumber,
  spec: { range, prevKv: false, noPut: false, noDelete: false },
  next: revision,
  seen: revision,
};

const READER: readonly AuthCommand[] = [
  { action: "user-add", name: "root", passwordHash: "", noPassword: false },
  { action: "user-grant-role", name: "root", role: "root" },
  { action: "role-add", name: "reader" },
  {
    action: "role-grant-permission",
    name: "reader",
    permission: { access: "read", key: utf8("a"), rangeEnd: utf8("c") },
  },
  { action: "user-add", name: "ann", passwordHash: "", noPassword: false },
  { action: "user-grant-role", name: "ann", role: "reader" },
  { action: "enable", tokenKey: "0011" },
];

function changed(state: AuthState, ...commands: readonly AuthCommand[]): AuthState {
  return commands.reduce((before, command) => {
    const next = changeAuth(before, command);
    if ("code" in next) throw new Error(next.code);
    return next;
  }, state);
}

/** The revision `main`, which has a put of the key "a". */
function historyOf(main: number) {
  const bytes = mvccpb.Event.encode({ kv: { key: utf8("a"), modRevision: main } }).finish();
  const event = { kind: "put", main: main as Revision, key: "a", bytes, headBytes: bytes.length } as const;
  return {
    from: { main: event.main, sub: 0 },
    next: { main: (main + 1) as Revision, sub: 0 },
    events: [event],
  };
}

function feedOf(main: number, authVersion: number, bare = false): FanoutMessage {
  const span = { prevRevision: (main - 1) as Revision, revision: main as Revision, compactRevision };
  return {
    kind: "feed",
    batch: { ...span, term: 1 as FeedPosition["term"], authVersion, bare, events: historyOf(main).events },
  };
}

/** An actor that follows a node. Each stream delivers to a subject of its own. */
function start(clientMemory = new ClientMemory()) {
  const published: string[] = [];
  const logged: string[] = [];
  const json: string[] = [];
  /** The subjects that got events, with the version of the users in the delivery. */
  const delivered: string[] = [];
  /** What the responses to heartbeats have said. */
  const saidCutOff: boolean[] = [];
  const clock = new VirtualTime();
  const tokens = newTokenProvider({ authToken: "simple", tokenTtlMs: 1000 }, { now: () => clock.now() });
  let broken: string | undefined;
  const actor = new FanoutActor(
    {
      source: SOURCE,
      windowBytesMax: 1000,
      deliveriesMax: 10,
      itemBytesMax: 1000,
      streamIdleMs: 1000,
      streamsMax: 10,
      eventWindowBytes: 1000,
      deliveryTurnBytes: 1000,
    },
    {
      clock,
      tokens,
      logger: createLogger(
        { service: "watch-fanout", name: "f1", level: "info", pretty: false },
        { write: (line) => void logged.push(line) },
      ),
      tracer: NO_TRACER,
      memory: NO_PRESSURE,
      clientMemory,
      subjects: new Subjects(parseClusterName("c1")),
      publish: (subject, given) => {
        const payload = encodedPayload(given);
        if (subject === broken) throw new RangeError("the message cannot be made");
        const isUnknown = subject === "answer" && decodeWatchDelivery(payload).kind === "unknown";
        const message = subject.startsWith("to") ? decodeWatchDelivery(payload) : undefined;
        if (message?.kind === "delivery" && message.delivery.items.some(({ kind }) => kind === "events"))
          delivered.push(`${subject} ${message.origin.authVersion}`);
        const response = subject === "answer" ? decodeWatchDelivery(payload) : undefined;
        if (response?.kind === "delivery") saidCutOff.push(response.origin.isCutOff === true);
        published.push(isUnknown ? "unknown" : subject);
      },
      flush: () => undefined,
      tell: () => undefined,
      publishUnsplit: () => true,
      publishJson: (_inbox, payload) => {
        const { cancel_reason: reason, ended } = JSON.parse(decodeUtf8(payload)) as Record<string, string>;
        json.push(reason ?? ended ?? "message");
        return true;
      },
      sendHeartbeat: () => undefined,
      refuse: (reply, { code, text }) => published.push(`refused ${reply}: ${code} ${text}`),
      onTurnEnded: () => undefined,
    },
  );
  const position = { clusterId: 1n, memberId: 1n, term: 1, leader: 1n, revision, compactRevision };
  const follow = (changes: Partial<FeedPosition> = {}): void =>
    actor.receive({
      kind: "position",
      position: {
        ...position,
        authVersion: authVersionOf(INITIAL_AUTH_STATE),
        ...changes,
      } as unknown as FeedPosition,
    });
  const open = (id: number, command: WatchCommand | null = create, application?: Application): void => {
    const stream = BigInt(id) as StreamId;
    const request = { stream, deliver: `to${id}`, windowBytes: 1000, parts: true, commands: [command!] };
    actor.receive({
      kind: "open",
      open: request,
      application,
      needsSingleMessage: false,
      reply: `opened${id}`,
      trace: undefined,
    });
  };
  const ask = (id: number, application?: Application, ...commands: readonly WatchCommand[]): void => {
    const control = { stream: BigInt(id) as StreamId, ack: 0, firstCommand: 2, commands, close: false };
    actor.receive({ kind: "control", control, application, reply: "answer", trace: undefined });
  };
  /** The leader answers all questions so far. */
  const lead = (state: AuthState, at = revision, isCurrent = true): void => {
    const requested = actor.nextRevisionQuery?.requestNumber ?? 0;
    actor.receive({
      kind: "revision",
      revision: at,
      users: encodeAuth(state),
      requestNumber: requested,
      isCurrent,
    });
  };
  const login = (state: AuthState, name: string): Application => {
    const issued = tokens.issue(state, state.users.get(name)!);
    return { token: typeof issued === "string" ? undefined : issued.token };
  };
  const told = (): string[] => {
    actor.turnEnded();
    return published.splice(0);
  };
  follow();
  const breakDelivery = (subject: string): void => void (broken = subject);
  return {
    actor,
    saidCutOff,
    clock,
    follow,
    lead,
    login,
    open,
    ask,
    told,
    json,
    delivered,
    logged,
    breakDelivery,
  };
}

describe("FanoutActor", () => {
  it("ends a stream whose delivery fails, and serves the others", () => {
    const { open, ask, told, breakDelivery } = start();
    breakDelivery("to1");
    open(1);
    open(2);
    expect(told()).toEqual(["opened1", "opened2", "to2"]);
    ask(1);
    ask(2);
    expect(told()).toEqual(["unknown", "answer"]);
  });

  it("lets only 16 MiB of requests wait for the leader", () => {
    const { open, lead, told } = start();
    const spec = { ...create.spec, range: { key: new Uint8Array(3_000_000), rangeEnd: undefined } };
    for (const id of [1, 2, 3]) open(id, { ...create, spec }, ANYBODY);
    expect(told()).toEqual(["refused opened3: 14 too many watches: ask again in a moment"]);
    lead(INITIAL_AUTH_STATE);
    open(3, create, ANYBODY);
    lead(INITIAL_AUTH_STATE);
    expect(told()).toEqual(expect.arrayContaining(["opened1", "opened2", "opened3"]));
  });

  it("ends a stream whose command fails, and serves the others", () => {
    const { open, ask, told } = start();
    open(1);
    open(2, null);
    expect(told()).toEqual(["opened1", "to1"]);
    ask(1);
    ask(2);
    expect(told()).toEqual(["answer", "unknown"]);
  });

  it("ends all streams after an error in the feed, and accepts new ones after the next position", () => {
    const { actor, follow, open, ask, told } = start();
    open(1);
    told();
    const batch = { prevRevision: revision, revision: 11 as Revision, compactRevision, events: [undefined] };
    actor.receive({ kind: "feed", batch: batch as never });
    ask(1);
    expect(told()).toEqual(["unknown"]);
    follow();
    open(1);
    expect(told()).toEqual(["opened1", "to1"]);
  });

  it("takes events for lost that are still missing at the next position", () => {
    const { actor, follow, logged } = start();
    const gaps = (): number => logged.filter((message) => message.includes("gap")).length;
    const eleven = 11 as Revision;
    const twelve = 12 as Revision;

    follow({ revision: eleven });
    const batch = { prevRevision: revision, revision: eleven, compactRevision, events: [] };
    actor.receive({ kind: "feed", batch: batch as never });
    follow({ revision: twelve });
    expect(gaps()).toBe(0);

    follow({ revision: twelve });
    expect(gaps()).toBe(1);
  });

  it("takes events for lost at the first position of another node", () => {
    const { follow, logged } = start();
    follow({ revision: 11 as Revision, memberId: 2n as FeedPosition["memberId"] });
    expect(logged).toContainEqual(expect.stringContaining("gap"));
  });

  it("begins a watch of an application from now on only when the leader has told what now is", () => {
    const { actor, open, told } = start();
    const fromNow = { ...create, next: 0 as Revision, seen: 0 as Revision };
    open(1, fromNow, ANYBODY);
    open(2, fromNow); // a gateway knows what its clients have seen
    expect(told()).toEqual(["opened2", "to2"]);
    const { requestNumber: requested } = actor.nextRevisionQuery!;
    open(3, fromNow, ANYBODY); // after the question to the leader
    actor.receive({
      kind: "revision",
      revision: 15 as Revision,
      users: encodeAuth(INITIAL_AUTH_STATE),
      requestNumber: requested,
      isCurrent: true,
    });
    expect(told()).toEqual(["to2", "opened1", "to1"]); // the gateway hears of the users, too
    expect(actor.nextRevisionQuery?.requestNumber).toBeGreaterThan(requested);
  });

  describe("while authentication is on", () => {
    const on = changed(INITIAL_AUTH_STATE, ...READER);
    const watch = (key: string, rangeEnd?: string): WatchCommand => ({
      ...create,
      spec: {
        ...create.spec,
        range: { key: utf8(key), rangeEnd: rangeEnd === undefined ? undefined : utf8(rangeEnd) },
      },
    });

    it.each([
      ["a key", watch("a"), "opened1"],
      ["all granted keys", watch("a", "c"), "opened1"],
      ["more than the granted keys", watch("a", "c\0"), "refused opened1: 7 etcdserver: permission denied"],
      ["from a key on", watch("a", "\0"), "refused opened1: 7 etcdserver: permission denied"],
      [
        "from a key on, with an empty end",
        watch("a", ""),
        "refused opened1: 7 etcdserver: permission denied",
      ],
      ["a range without keys", watch("b", "a"), "refused opened1: 7 etcdserver: permission denied"],
    ])("lets an application watch only what its user may read: %s", (_what, command, response) => {
      const { follow, lead, login, open, told } = start();
      follow({ isAuthEnabled: true });
      open(1, command, login(on, "ann"));
      expect(told()).toEqual([]); // the leader knows the newest users
      lead(on);
      expect(told()[0]).toBe(response);
    });

    it("needs a token that holds, but none from a gateway", () => {
      const { clock, follow, lead, login, open, told } = start();
      follow({ isAuthEnabled: true });
      const late = login(on, "ann");
      clock.advance(1001);
      open(1, create, ANYBODY);
      open(2, create, { token: "wrong" });
      open(3, create, late);
      open(4);
      lead(on);
      expect(told()).toEqual([
        "opened4",
        "to4",
        "refused opened1: 3 etcdserver: user name is empty",
        "refused opened2: 16 etcdserver: invalid auth token",
        "refused opened3: 16 etcdserver: invalid auth token",
      ]);
    });

    it.each<readonly [string, AuthCommand]>([
      [
        "permission",
        { action: "role-revoke-permission", name: "reader", range: { key: utf8("a"), rangeEnd: utf8("c") } },
      ],
      ["role", { action: "user-revoke-role", name: "ann", role: "reader" }],
      ["user", { action: "user-delete", name: "ann" }],
      ["password", { action: "user-change-password", name: "ann", passwordHash: "x" }],
    ])("ends the streams of a user who has lost his %s, and no others", (_what, command) => {
      const { actor, follow, lead, login, open, ask, told } = start();
      follow({ isAuthEnabled: true });
      const ann = login(on, "ann");
      open(1, create, ann);
      open(2, create, login(on, "root"));
      open(3);
      lead(on);
      told();
      follow({ isAuthEnabled: true, authVersion: authVersionOf(on) });
      expect(actor.nextRevisionQuery).toBeUndefined();
      follow({ isAuthEnabled: true, authVersion: authVersionOf(changed(on, command)) });
      expect(actor.nextRevisionQuery).toBeDefined();
      lead(changed(on, command));
      ask(1, ann);
      ask(2, ANYBODY);
      ask(3);
      // The gateway gets a position, which tells it of the change.
      expect(told()).toEqual(["to3", "unknown", "answer", "answer"]);
    });

    it("checks watches that a stream adds later", () => {
      const { follow, lead, login, open, ask, told } = start();
      follow({ isAuthEnabled: true });
      const ann = login(on, "ann");
      open(1, create, ann);
      lead(on);
      told();
      const second = { ...watch("d"), watcher: 2 as WatcherNumber };
      ask(1, ann, second as WatchCommand);
      expect(told()).toEqual(["answer"]);
      lead(on);
      ask(1, ann);
      expect(told()).toEqual(["unknown"]);
    });

    it("refuses a second stream with the id of one that waits", () => {
      const { follow, lead, login, open, told } = start();
      follow({ isAuthEnabled: true });
      for (const name of ["ann", "root"]) open(1, create, login(on, name));
      lead(on);
      expect(told()).toEqual(["opened1", expect.stringMatching(/^refused opened1: 14 /), "to1"]);
    });

    it("takes a newer token only if it holds", () => {
      const { follow, lead, login, open, ask, told } = start();
      follow({ isAuthEnabled: true });
      open(1, create, login(on, "ann"));
      lead(on);
      told();
      const renamed = changed(on, { action: "user-change-password", name: "root", passwordHash: "x" });
      ask(1, login(renamed, "root"));
      lead(renamed);
      lead(changed(renamed, { action: "user-delete", name: "ann" }));
      ask(1, ANYBODY);
      expect(told()).toEqual(["answer", "answer"]);
      ask(1, { token: "wrong" });
      lead(renamed);
      ask(1, ANYBODY);
      expect(told()).toEqual(["unknown", "unknown"]);
    });

    it("ends the watches that began before", () => {
      const { follow, lead, open, ask, told } = start();
      open(1, create, ANYBODY);
      open(2);
      lead(INITIAL_AUTH_STATE);
      expect(told()).toContain("opened1");
      follow({ isAuthEnabled: true });
      lead(on);
      ask(1, ANYBODY);
      ask(2);
      expect(told()).toEqual(["to2", "unknown", "answer"]);
    });

    it.each(["feed", "history"] as const)(
      "passes on no event of the %s before it knows the users under which it was written",
      (way) => {
        const { actor, follow, lead, login, open, told, delivered } = start();
        follow({ isAuthEnabled: true, authVersion: authVersionOf(on) });
        lead(on);
        const fromNext = { ...create, next: 11 as Revision };
        open(1, fromNext, login(on, "ann"));
        open(2, fromNext, login(on, "root"));
        open(3, fromNext);
        lead(on);
        const revoked = changed(on, { action: "user-revoke-role", name: "ann", role: "reader" });
        const authVersion = authVersionOf(revoked);
        const read = { ...historyOf(11), withPrevious: false, authVersion };
        if (way === "history") actor.receive(feedOf(11, authVersionOf(on), true));
        actor.receive(way === "feed" ? feedOf(11, authVersion) : { kind: "history", read });
        told();
        expect([delivered, actor.nextHistoryQuery()]).toEqual([[], undefined]);
        expect(actor.nextRevisionQuery).toEqual({ requestNumber: 0, linearizable: false });
        lead(revoked, revision, false);
        expect(actor.nextHistoryQuery()?.from).toEqual(read.from);
        actor.receive({ kind: "history", read });
        told();
        expect(delivered.sort()).toEqual([`to2 ${authVersion}`, `to3 ${authVersion}`]);
      },
    );

    it("publishes no event subject for a change right after authentication was turned on", () => {
      const { actor, follow, lead, told } = start();
      follow({ authVersion: authVersionOf(INITIAL_AUTH_STATE) });
      actor.receive({ kind: "publisher-election", isElected: true, published: revision });
      actor.receive(feedOf(11, authVersionOf(INITIAL_AUTH_STATE)));
      expect(told()).toEqual([expect.stringContaining(".event.")]);
      const authVersion = authVersionOf(on);
      actor.receive(feedOf(12, authVersion));
      expect(told()).toEqual([]);
      lead(on, 12 as Revision, false);
      actor.receive({ kind: "history", read: { ...historyOf(12), withPrevious: false, authVersion } });
      expect(told()).toEqual([]);
    });

    it("begins no watch without a majority, unless the cluster has no users", () => {
      const { lead, login, open, told } = start();
      open(1, create, ANYBODY);
      lead(INITIAL_AUTH_STATE, revision, false);
      expect(told()).toEqual(["opened1", "to1"]);
      open(2, create, login(on, "ann"));
      lead(on, revision, false);
      expect(told()).toEqual([]);
      lead(on);
      expect(told()).toEqual(["opened2", "to2"]);
    });

    it("takes older users only from a linearizable read, as after a restore", () => {
      const { actor, follow, lead, login, open, ask, told } = start();
      const restored = changed(on, { action: "user-revoke-role", name: "ann", role: "reader" });
      const later = changed(restored, { action: "user-grant-role", name: "ann", role: "reader" });
      open(1, create, login(later, "ann"));
      lead(later);
      told();
      follow({ isAuthEnabled: true, authVersion: authVersionOf(restored) });
      expect(actor.nextRevisionQuery).toEqual({ requestNumber: 0, linearizable: true });
      for (const isCurrent of [false, true]) {
        lead(restored, revision, isCurrent);
        ask(1, ANYBODY);
        expect(told()).toEqual([isCurrent ? "unknown" : "answer"]);
      }
    });

    it("keeps a watch whose token has expired, but adds no other one to its stream", () => {
      const { clock, lead, login, open, ask, told } = start();
      const ann = login(on, "ann");
      open(1, create, ann);
      lead(on);
      told();
      clock.advance(1001);
      const more = changed(on, { action: "role-add", name: "other" });
      lead(more);
      ask(1, ann, { ...watch("b"), watcher: 2 as WatcherNumber } as WatchCommand);
      expect(told()).toEqual(["answer"]);
      lead(more);
      ask(1, ann);
      expect(told()).toEqual(["unknown"]);
    });

    it("goes on checking while the followed node lags behind the leader", () => {
      const { follow, lead, open, told } = start();
      follow({ isAuthEnabled: true });
      lead(on);
      follow({ isAuthEnabled: false });
      open(1, create, ANYBODY);
      lead(on);
      expect(told()).toEqual(["refused opened1: 3 etcdserver: user name is empty"]);
      lead(changed(on, { action: "disable" }));
      open(1, create, ANYBODY);
      lead(changed(on, { action: "disable" }));
      expect(told()).toEqual(["opened1", "to1"]);
    });

    it("checks watches in JSON, and ends them with etcd's text", () => {
      const { actor, follow, lead, login, told, json } = start();
      follow({ isAuthEnabled: true });
      const openJson = (key: string, application: Application): void => {
        const request = readJsonRequest(utf8(`{"key":"${key}","start_revision":10}`), "text/json");
        actor.receive({ kind: "json-open", request, inbox: "inbox", application });
      };
      openJson("a", login(on, "ann"));
      openJson("d", login(on, "ann"));
      openJson("a", ANYBODY);
      expect(json).toEqual([]);
      lead(on);
      told();
      expect(json.splice(0)).toEqual([
        "etcdserver: permission denied",
        "etcdserver: user name is empty",
        "message",
      ]);
      lead(changed(on, { action: "user-revoke-role", name: "ann", role: "reader" }));
      told();
      expect(json).toEqual(["etcdserver: permission denied"]);
    });
  });

  it("lets no application use a stream of a gateway, of the fan-out, or of a watch in JSON", () => {
    const { actor, lead, open, ask, told } = start();
    open(7);
    const request = readJsonRequest(utf8('{"key":"a","start_revision":10}'), "text/json");
    actor.receive({ kind: "json-open", request, inbox: "inbox", application: ANYBODY });
    lead(INITIAL_AUTH_STATE);
    told();
    const inJson = Number(SOURCE) + 1;
    for (const id of [0, inJson, 7]) ask(id, ANYBODY);
    expect(told()).toEqual(["unknown", "unknown", "unknown"]);
    for (const id of [0, inJson, inJson + 1, 7]) open(id, create, ANYBODY);
    expect(told().every((response) => response.startsWith("refused"))).toBe(true);
  });

  it("publishes no event subjects while authentication is on", () => {
    const { actor, follow, logged } = start();
    const elected = { kind: "publisher-election", isElected: true, published: revision } as const;
    const publishing = (): string[] => logged.filter((line) => line.includes("event subjects"));
    follow({ isAuthEnabled: true });
    for (let at = 0; at < 3; at += 1) actor.receive(elected);
    expect(publishing()).toEqual([expect.stringContaining("event subjects are silent")]);
    follow({ isAuthEnabled: false });
    actor.receive(elected);
    follow({ isAuthEnabled: true });
    expect(publishing().slice(1)).toEqual([
      expect.stringContaining("publishing event subjects"),
      expect.stringContaining("no longer publishing"),
    ]);
  });
});

describe("the memory of watchers", () => {
  it("is refused to applications when it is used up, and is freed with the hub", () => {
    const memory = new ClientMemory({ advisedBytes: 4500, bytesMax: 4500 });
    const { actor, open, lead, told } = start(memory);
    for (const id of [1, 2]) open(id, create, ANYBODY);
    lead(INITIAL_AUTH_STATE);
    expect(told()).toEqual([
      "opened1",
      expect.stringContaining("refused opened2: 8 quorate: too many watchers"),
      "to1",
    ]);
    actor.receive({ kind: "feed-lost" });
    expect(memory.bytes).toBe(0);
  });
});

describe("a fan-out that is cut off", () => {
  const live = { ...create, next: (revision + 1) as Revision };

  function startCutOff() {
    const started = start();
    const position = {
      clusterId: 1n,
      memberId: 1n,
      term: 1,
      revision,
      compactRevision,
    } as unknown as FeedPosition;
    const cutOff = (isCutOff = true): void => started.actor.receive({ kind: "position", position, isCutOff });
    return { ...started, cutOff };
  }

  it("ends and refuses the live streams of applications, and serves those of gateways", () => {
    const { open, ask, lead, told, cutOff } = startCutOff();
    open(1, live, ANYBODY);
    open(2, live);
    lead(INITIAL_AUTH_STATE);
    told();
    cutOff();
    ask(1, ANYBODY);
    ask(2);
    expect(told()).toEqual(["unknown", "answer"]);
    open(3, live, ANYBODY);
    open(4, live);
    expect(told()).toEqual([expect.stringMatching(/^refused opened3: 14 .*leader/), "opened4", "to4"]);
    cutOff(false);
    open(5, live, ANYBODY);
    lead(INITIAL_AUTH_STATE);
    expect(told()).toEqual(["opened5", "to5"]);
  });

  it("tells gateways so, until its node names a leader", () => {
    const { actor, open, ask, told, saidCutOff, cutOff } = startCutOff();
    const position = { clusterId: 1n, memberId: 1n, term: 2, leader: 2n, revision, compactRevision };
    open(1, live);
    for (const change of [
      () => cutOff(false),
      () => cutOff(),
      () =>
        actor.receive({ kind: "position", position: position as unknown as FeedPosition, isCutOff: true }),
    ]) {
      change();
      ask(1);
      told();
    }
    expect(saidCutOff).toEqual([false, true, false]);
  });

  it("ends a watch in JSON, and tells one that asks again to try on", () => {
    const { actor, lead, told, json, cutOff } = startCutOff();
    const request = readJsonRequest(utf8('{"key":"a","start_revision":11}'), "text/json");
    const openJson = (): void =>
      actor.receive({ kind: "json-open", request, inbox: "inbox", application: ANYBODY });
    openJson();
    lead(INITIAL_AUTH_STATE);
    told();
    cutOff();
    openJson();
    const ended = expect.stringContaining("ask again") as string;
    expect(json).toEqual(["message", ended, ended]);
  });

  it("serves history without a majority, and ends the stream after it", () => {
    const { actor, clock, open, lead, told, delivered, cutOff } = startCutOff();
    cutOff();
    open(1, create, ANYBODY);
    lead(INITIAL_AUTH_STATE, revision, false);
    clock.advance(5000);
    cutOff();
    actor.nextHistoryQuery();
    actor.receive({
      kind: "history",
      read: { ...historyOf(revision), withPrevious: false, authVersion: authVersionOf(INITIAL_AUTH_STATE) },
    });
    told();
    expect(delivered).toHaveLength(1);
    cutOff();
    expect(actor.streamCount).toBe(0);
  });
});
