import {
  authVersionOf,
  changeAuth,
  encodeAuth,
  INITIAL_AUTH_STATE,
  type AuthCommand,
  type AuthState,
} from "@quorate/auth";
import { EMPTY_BYTES, utf8, VirtualTime } from "@quorate/base";
import {
  decodeBatchResponse,
  encodeBatchRequest,
  etcdserverpb,
  quorate,
  type Permission,
  OPERATIONS,
} from "@quorate/protocol";
import type { NodeResponse } from "@quorate/wire";
import { ScriptedFanout } from "../../../../../libs/client/testing/scripted-fanout";
import type { CallContext } from "../../call/api-method";
import { natsMethods } from "../../front/nats/api-methods";
import { acceptAll } from "../../../testing/scripted-node";
import { testMethods } from "../../../testing/test-methods";
import type { StreamSink } from "../../call/stream-method";
import { testGateway } from "../../../testing/test-gateway";
import { guardedMethod } from "./guards";

const key = utf8("a");
const ROOT: readonly AuthCommand[] = [
  { action: "user-add", name: "root", passwordHash: "", noPassword: true },
  { action: "user-grant-role", name: "root", role: "root" },
];
const ON = changed(
  INITIAL_AUTH_STATE,
  ...ROOT,
  { action: "role-add", name: "reader" },
  {
    action: "role-grant-permission",
    name: "reader",
    permission: { access: "read", key, rangeEnd: undefined },
  },
  { action: "user-add", name: "ann", passwordHash: "", noPassword: true },
  { action: "user-grant-role", name: "ann", role: "reader" },
  { action: "enable", tokenKey: "00" },
);
const REVOKED = changed(ON, { action: "user-revoke-role", name: "ann", role: "reader" });
const NOBODY: CallContext = { timeoutMs: Infinity, requireLeader: false };
const ANN: CallContext = { ...NOBODY, certifiedName: "ann" };

function changed(state: AuthState, ...commands: readonly AuthCommand[]): AuthState {
  return commands.reduce((before, command) => changeAuth(before, command) as AuthState, state);
}

/**
 * A gateway whose members know `applied`, while a majority knows `acknowledged`. `undefined`: they don't
 * answer.
 */
class Bench {
  readonly time = new VirtualTime();
  readonly parts = testGateway({ clock: this.time, scheduler: this.time }, { watchStreamWatchersMax: 5000 });
  readonly fanout = new ScriptedFanout(
    { source: 7, revision: 10 },
    { transport: this.parts.network.connect("fanout"), subjects: this.parts.subjects },
  );
  acknowledged: AuthState | undefined;
  isPaused = false;

  constructor(public applied: AuthState | undefined) {
    this.acknowledged = applied;
    this.fanout.authVersion = authVersionOf(applied ?? ON);
    for (const node of this.parts.nodes)
      node.read = ({ reads, serializable }): NodeResponse | undefined => {
        const state = serializable ? this.applied : this.acknowledged;
        const bytes =
          state && quorate.internal.v1.AuthState.encode({ header: {}, state: encodeAuth(state) }).finish();
        return bytes && { kind: "results", results: reads.map(() => ({ ok: true, bytes })) };
      };
    this.parts.nodes[0].leads(5);
    this.parts.gateway.start();
    this.time.advance(10);
  }

  get linearizableReads(): number {
    return this.parts.nodes.flatMap(({ reads }) =>
      reads.flatMap((read) => (read.serializable ? [] : read.reads)),
    ).length;
  }

  /** Opens a stream with one watch of the key. */
  watch(context: CallContext) {
    const { gateway } = this.parts;
    const responses: string[] = [];
    const send = (bytes: Uint8Array): boolean => {
      const { created, cancelReason, events } = etcdserverpb.WatchResponse.decode(bytes);
      const reason = cancelReason.split("etcdserver: ")[1];
      responses.push(reason ?? (created ? "created" : `${events.length} event`));
      return true;
    };
    const sink: StreamSink = {
      send,
      sendShared: (shared) => shared.sendEach(send),
      pause: () => void (this.isPaused = true),
      resume: () => void (this.isPaused = false),
      end: (failure) => void responses.push(`ended: ${failure?.code}`),
    };
    const stream = testMethods(gateway, gateway.login).streams["etcdserverpb.Watch/Watch"]!(context, sink);
    const create = (): void =>
      stream.receive(etcdserverpb.WatchRequest.encode({ createRequest: { key } }).finish());
    create();
    const got = (ms = 20): string[] => {
      this.time.advance(ms);
      return responses.splice(0);
    };
    return { create, got };
  }

  /** @returns "served", or the failure. */
  call(permission: Permission, context: CallContext): string | undefined {
    let result: string | undefined;
    const serve = guardedMethod(
      permission,
      (_request, _context, done) => void done({ kind: "ok", bytes: EMPTY_BYTES }),
      this.parts.gateway.login,
    );
    serve(
      EMPTY_BYTES,
      context,
      (outcome) => (result = outcome.kind === "ok" ? "served" : outcome.failure.code),
    );
    this.time.advance(8000);
    return result;
  }
}

describe("a new watch", () => {
  it("waits while no member has told whether users are on", () => {
    const bench = new Bench(undefined);
    const { got } = bench.watch(NOBODY);
    bench.fanout.put("a", 11);
    expect(got(20_000)).toEqual([]);
    bench.applied = bench.acknowledged = ON;
    expect(got(8000)).toEqual(["user name is empty"]);
  });

  it.each([
    ["authentication was turned on", INITIAL_AUTH_STATE, ON, NOBODY, "user name is empty"],
    ["authentication was turned off", ON, changed(ON, { action: "disable" }), NOBODY, "created"],
    ["the role was revoked", ON, REVOKED, ANN, "permission denied"],
    ["an older state was restored", REVOKED, ON, ANN, "created"],
  ])(
    "is checked by what a majority knows, also on an open stream: %s",
    (_what, before, after, context, response) => {
      const bench = new Bench(before);
      const { create, got } = bench.watch(context);
      got();
      bench.acknowledged = after;
      bench.fanout.authVersion = authVersionOf(after);
      create();
      expect(got().at(-1)).toBe(response);
    },
  );

  it("needs a majority only if the cluster has users", () => {
    const responses = [INITIAL_AUTH_STATE, changed(INITIAL_AUTH_STATE, ...ROOT), ON].map((state) => {
      const bench = new Bench(state);
      bench.acknowledged = undefined;
      return bench.watch(ANN).got(1100);
    });
    expect(responses).toEqual([["created"], [], []]);
  });

  it("shares its read with all others that wait, and no more requests are read meanwhile", async () => {
    const bench = new Bench(INITIAL_AUTH_STATE);
    const { create, got } = bench.watch(NOBODY);
    for (let at = 1; at < 2000; at += 1) create();
    expect(bench.isPaused).toBe(true);
    expect(got()).toHaveLength(2000);
    bench.fanout.put("a", 11);
    expect(got()).toHaveLength(2000);
    await Promise.resolve(); // the stream resumes in a microtask
    expect([bench.linearizableReads, bench.isPaused]).toEqual([2, false]);
  });
});

describe("a batch of the client library", () => {
  it("is carried out for its user although the gateway didn't know yet that users are on", () => {
    const bench = new Bench(INITIAL_AUTH_STATE);
    const { gateway, nodes } = bench.parts;
    bench.acknowledged = ON;
    const nameless = { ok: false, failure: { code: "user-name-empty", detail: "" } } as const;
    nodes[0].propose = ({ commands }) =>
      commands[0]!.caller?.user === "ann" ? acceptAll(1) : { kind: "results", results: [nameless] };
    const batch = natsMethods(gateway, gateway.login, 1000).find(({ method }) => method === "batch")!;
    const request = encodeBatchRequest([
      { kind: "put", bytes: etcdserverpb.PutRequest.encode({ key }).finish() },
    ]);
    let responses: unknown;
    batch.call(
      request,
      ANN,
      (outcome) => (responses = outcome.kind === "ok" && decodeBatchResponse(outcome.bytes)),
    );
    bench.time.advance(50);
    expect(responses).toMatchObject([{ ok: true }]);
  });

  describe.each([
    ["knows that users are on", ON],
    ["still takes users for off", INITIAL_AUTH_STATE],
    ["has not read the users yet", undefined],
  ])("at a gateway that %s", (_view, known) => {
    it.each([
      ["a caller without a user", NOBODY, []],
      ["a user who is not root", ANN, []],
      ["root", { ...NOBODY, certifiedName: "root" }, ["root"]],
    ])("compacts only for root: %s", (_who, context, proposedFor) => {
      const bench = new Bench(known);
      const { gateway, nodes } = bench.parts;
      bench.acknowledged = ON;
      if (known === undefined) bench.applied = ON;
      const batch = natsMethods(gateway, gateway.login, 1000).find(({ method }) => method === "batch")!;
      const bytes = etcdserverpb.CompactionRequest.encode({ revision: 2 }).finish();
      const done = jest.fn();
      batch.call(encodeBatchRequest([{ kind: "compact", bytes }]), context, done);
      bench.time.advance(50);
      expect(done).toHaveBeenCalledTimes(1);
      const commands = nodes[0].proposals.flatMap((proposal) => proposal.commands);
      expect(commands.map(({ caller }) => caller?.user ?? "no caller")).toEqual(proposedFor);
    });
  });
});

describe("an open watch", () => {
  it("gets no event from after a revocation at a gateway that lags", () => {
    const bench = new Bench(ON);
    const [ann, root] = [bench.watch(ANN), bench.watch({ ...NOBODY, certifiedName: "root" })];
    expect([ann.got(), root.got()]).toEqual([["created"], ["created"]]);
    bench.acknowledged = undefined;
    bench.fanout.authVersion = authVersionOf(REVOKED);
    bench.fanout.put("a", 11);
    expect([ann.got(20_000), root.got()]).toEqual([[], []]);
    bench.acknowledged = REVOKED;
    expect([ann.got(8000), root.got()]).toEqual([["permission denied"], ["1 event"]]);
  });
});

describe("the caller of Status", () => {
  function benchAt(state: AuthState): Bench {
    const bench = new Bench(state);
    bench.parts.nodes[0].statusFields = { authVersion: authVersionOf(state) };
    return bench;
  }

  it.each([
    ["off", INITIAL_AUTH_STATE, NOBODY],
    ["on", ON, ANN],
  ])("is admitted without a read index while authentication is %s", (_state, state, context) => {
    const bench = benchAt(state);
    expect([bench.call("status", context), bench.linearizableReads]).toEqual(["served", 0]);
  });

  it("is refused once the home member has applied a change that the gateway doesn't know", () => {
    const bench = benchAt(INITIAL_AUTH_STATE);
    bench.acknowledged = ON;
    bench.parts.nodes[0].statusFields = { authVersion: authVersionOf(ON) };
    expect(bench.call("status", NOBODY)).toBe("user-name-empty");
  });

  it("isn't refused by the users of a home member that lags", () => {
    const bench = benchAt(ON);
    bench.acknowledged = changed(ON, { action: "disable" });
    expect(bench.call("status", NOBODY)).toBe("served");
  });

  it("is checked with a read index at a learner", () => {
    const bench = benchAt(INITIAL_AUTH_STATE);
    for (const node of bench.parts.nodes) {
      const [home, ...others] = node.status().members;
      node.statusFields = { ...node.statusFields, members: [{ ...home!, role: "learner" }, ...others] };
    }
    bench.time.advance(60_000);
    bench.acknowledged = ON;
    expect(bench.call("status", NOBODY)).toBe("user-name-empty");
  });

  it.each([
    ["enable", {}, 250],
    ["userDelete", { name: "ann" }, 250],
    ["userChangePassword", { name: "ann" }, 250],
    ["replaceTokenKey", {}, 250],
    ["roleAdd", { name: "writer" }, 0],
  ] as const)("makes %s with %j wait for a silent member for %d ms", (method, request, waitMs) => {
    const bench = benchAt(ON);
    const { gateway, nodes } = bench.parts;
    const { read } = nodes[2];
    nodes[2].read = (request) => (request.reads.length === 0 ? undefined : read(request));
    const done = jest.fn();
    // The first field of all these requests is a name.
    gateway.auth[method](etcdserverpb.AuthUserDeleteRequest.encode(request).finish(), NOBODY, done);
    bench.time.advance(240);
    expect(done).toHaveBeenCalledTimes(waitMs === 0 ? 1 : 0);
    bench.time.advance(40);
    expect(done.mock.calls).toMatchObject([[{ kind: "ok" }]]);
  });

  it("lets a change end as soon as each member has applied it", () => {
    const bench = benchAt(ON);
    const { gateway, nodes } = bench.parts;
    const done = jest.fn();
    gateway.auth.enable(EMPTY_BYTES, NOBODY, done);
    bench.time.advance(20);
    const confirmations = nodes.map(({ reads }) =>
      reads.filter((read) => !read.serializable && read.reads.length === 0),
    );
    expect([confirmations.map(({ length }) => length), done.mock.calls.length]).toEqual([[1, 1, 1], 1]);
  });
});

describe("a gateway", () => {
  const checkedByMembers: readonly Permission[] = [
    "anyone",
    "keys",
    "lease-keys",
    "recipe",
    "user-at-member",
  ];
  const others = [...new Set(Object.values(OPERATIONS).map(({ permission }) => permission))].filter(
    (permission) => permission !== "watch" && !checkedByMembers.includes(permission),
  );

  it.each(others)("serves nothing that needs the permission %s before it knows the users", (permission) => {
    expect(new Bench(undefined).call(permission, NOBODY)).toBe("timeout");
  });

  it.each(others)(
    "asks for the permission %s as soon as a majority has turned authentication on",
    (permission) => {
      const bench = new Bench(INITIAL_AUTH_STATE);
      bench.acknowledged = ON;
      expect(bench.call(permission, NOBODY)).toBe("user-name-empty");
    },
  );

  it("tells users the status without a majority", () => {
    const bench = new Bench(ON);
    bench.acknowledged = undefined;
    expect([bench.call("user", ANN), bench.call("root", ANN)]).toEqual(["served", "timeout"]);
  });

  it("doesn't go back to the users of a member that lags", () => {
    const bench = new Bench(REVOKED);
    bench.applied = INITIAL_AUTH_STATE;
    bench.time.advance(5000);
    expect(bench.parts.gateway.users.access?.state.revision).toBe(REVOKED.revision);
  });
});
