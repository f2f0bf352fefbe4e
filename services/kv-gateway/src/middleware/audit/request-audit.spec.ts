import { utf8 } from "@quorate/base";
import * as fc from "fast-check";
import {
  encodeBatchRequest,
  etcdserverpb,
  fieldsByMessage,
  quorate,
  rpcSchemaOf,
  v3electionpb,
  batchOperation,
  OPERATIONS,
} from "@quorate/protocol";
import { onTelemetryFailure } from "@quorate/telemetry";
import type { ApiMethod, CallContext } from "../../call/api-method";
import { definiteFailure, unknownOutcome } from "../../call/request-failure";
import { ENDED_STREAM_CALL, type StreamSink } from "../../call/stream-method";
import type { CallOutcome } from "../../call/routed-call";
import { AuditFilter, type AuditFilterOptions } from "./audit-filter";
import type { NewEntry } from "./audit-log";
import { DESCRIBED_OPERATIONS } from "./described-operations";
import { RequestAudit } from "./request-audit";

const { DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest } = etcdserverpb;
const EVERYTHING = ["write", "read", "renew", "login", "admin", "denied"];
const header = { revision: 7 };
const ok = (bytes: Uint8Array): CallOutcome => ({ kind: "ok", bytes });
const PUT = PutRequest.encode({ key: utf8("a"), value: utf8("v") }).finish();
const PUT_OK = ok(PutResponse.encode({ header }).finish());

class Bench {
  readonly entries: NewEntry[] = [];
  isBehind = false;
  readonly audit: RequestAudit;

  constructor(filter: Partial<AuditFilterOptions> = {}, refusesWhenBehind = false) {
    const record = (entry: NewEntry): void => void this.entries.push(entry);
    const isBehind = (): boolean => this.isBehind;
    this.audit = new RequestAudit(refusesWhenBehind, {
      log: {
        record,
        get isBehind() {
          return isBehind();
        },
      },
      filter: new AuditFilter({ requests: EVERYTHING, exceptUsers: [], prefixes: [], ...filter }),
    });
  }

  /**
   * Calls an operation that has this outcome.
   *
   * @returns What the caller gets.
   */
  call(
    name: string,
    request: Uint8Array,
    outcome: CallOutcome,
    context: Partial<CallContext> = {},
  ): CallOutcome | undefined {
    let response: CallOutcome | undefined;
    const method: ApiMethod = (_request, { observer }, done) => {
      observer?.identified(context.certifiedName ?? "");
      done(outcome);
      return undefined;
    };
    const whole: CallContext = { timeoutMs: 1, requireLeader: false, ...context };
    this.audit.method(name, method)(request, whole, (given) => (response = given));
    return response;
  }
}

describe("the audit of requests", () => {
  it("describes every operation of the API", () => {
    const missing = Object.keys(OPERATIONS).filter(
      (name) => DESCRIBED_OPERATIONS[name] === undefined && !name.startsWith("grpc.health."),
    );
    expect(missing).toEqual([]);
  });

  it("leaves health checks as they are", () => {
    const bench = new Bench();
    expect(bench.call("grpc.health.v1.Health/Check", new Uint8Array(0), PUT_OK)).toBe(PUT_OK);
    expect(bench.entries).toEqual([]);
  });

  it("tells who did what from where, in which trace", () => {
    const bench = new Bench();
    const trace = "0af7651916cd43dd8448eb211c80319c";
    bench.call("etcdserverpb.KV/Put", PUT, PUT_OK, {
      certifiedName: "ann",
      client: { protocol: "grpc", address: "10.0.0.7:5000" },
      traceparent: `00-${trace}-b7ad6b7169203331-01`,
    });
    expect(bench.entries).toEqual([
      {
        user: "ann",
        protocol: "grpc",
        address: "10.0.0.7:5000",
        operation: "Put",
        keys: [{ do: "put", key: "a" }],
        revision: 7,
        outcome: "ok",
        trace,
      },
    ]);
  });

  it.each([
    ["file:///mnt/witness", "file:///mnt/witness"],
    ["s3://bucket/a?secret=x#y", "s3://bucket/a"],
    ["s3://ann:se/c@ret@bucket/a", "s3://…@bucket/a"],
    ["s3://ann:sec?ret@bucket/a", "s3://…"],
    ["s3://bucket/a?secret=x@y", "s3://…"],
    ["ann:secret@host", "…@host"],
  ])("records the witness %s as %s", (address, shown) => {
    const bench = new Bench();
    bench.call(
      "quorate.api.v1.Witness/Set",
      quorate.api.v1.SetWitnessRequest.encode({ address }).finish(),
      ok(new Uint8Array(0)),
    );
    expect(bench.entries).toMatchObject([{ operation: "Set", details: { address: shown } }]);
  });

  // The second name is also a valid header with a revision.
  it.each(["east", "\u0018\u0007"])(
    "takes no revision from a response that begins with the site %j",
    (site) => {
      const { SiteRequest, SiteResponse } = quorate.api.v1;
      const bench = new Bench();
      const response = ok(SiteResponse.encode({ site }).finish());
      bench.call("quorate.api.v1.Sites/Switch", SiteRequest.encode({ site }).finish(), response);
      expect(bench.entries).toEqual([
        { operation: "Switch", details: { site, dryRun: "false" }, outcome: "ok" },
      ]);
    },
  );

  it.each([
    ["denied", definiteFailure("permission-denied")],
    ["denied", definiteFailure("invalid-auth-token")],
    ["failed", definiteFailure("lease-not-found")],
    ["unknown", unknownOutcome("timeout")],
  ])("says that a request was %s", (outcome, failure) => {
    const bench = new Bench();
    bench.call("etcdserverpb.KV/Put", PUT, { kind: "failed", failure });
    expect(bench.entries).toMatchObject([{ operation: "Put", outcome, error: failure.code }]);
  });

  it("records a request once whose caller has left, with an unknown outcome", () => {
    const bench = new Bench();
    let late: ((outcome: CallOutcome) => void) | undefined;
    const method = bench.audit.method("etcdserverpb.KV/Put", (_request, _context, done) => {
      late = done;
      return { abandon: () => undefined };
    });
    method(PUT, { timeoutMs: 1, requireLeader: false }, () => undefined)!.abandon();
    late!(PUT_OK);
    expect(bench.entries).toMatchObject([{ outcome: "unknown", error: "caller-left" }]);
  });

  it("names the compared keys of a transaction, and those of the branch that ran, also of nested ones", () => {
    const nested = {
      requestTxn: {
        compare: [],
        success: [{ requestDeleteRange: { key: utf8("c"), rangeEnd: utf8("d") } }],
        failure: [],
      },
    };
    const request = etcdserverpb.TxnRequest.encode({
      compare: [{ key: utf8("a"), target: 0, version: 0 }],
      success: [{ requestPut: { key: utf8("b"), value: utf8("v"), lease: 255 } }, nested],
      failure: [{ requestRange: { key: utf8("e") } }],
    }).finish();
    const responseTxn = { succeeded: true, responses: [{ responseDeleteRange: { deleted: 3 } }] };
    const respond = (succeeded: boolean): CallOutcome => {
      const responses = succeeded ? [{ responsePut: {} }, { responseTxn }] : [{ responseRange: {} }];
      return ok(etcdserverpb.TxnResponse.encode({ header, succeeded, responses }).finish());
    };
    const bench = new Bench();
    bench.call("etcdserverpb.KV/Txn", request, respond(true));
    bench.call("etcdserverpb.KV/Txn", request, respond(false));
    bench.call("etcdserverpb.KV/Txn", request, { kind: "failed", failure: unknownOutcome("timeout") });
    const compared = { do: "compare", key: "a" };
    const put = { do: "put", key: "b", lease: "ff" };
    const deleted = { do: "delete", key: "c", end: "d" };
    const read = { do: "read", key: "e" };
    expect(bench.entries.map(({ keys }) => keys)).toEqual([
      [compared, put, { ...deleted, deleted: 3 }],
      [compared, read],
      [compared, put, deleted, read],
    ]);
    expect(bench.entries[2]!.details).toEqual({ branch: "unknown" });
  });

  it("says how many keys were deleted, but not if the response comes in parts", () => {
    const bench = new Bench();
    const request = DeleteRangeRequest.encode({ key: utf8("a"), rangeEnd: utf8("b") }).finish();
    const bytes = DeleteRangeResponse.encode({ header, deleted: 2 }).finish();
    bench.call("etcdserverpb.KV/DeleteRange", request, ok(bytes));
    const parts = { next: () => undefined, close: () => undefined } as never;
    bench.call("etcdserverpb.KV/DeleteRange", request, { kind: "ok", bytes, parts });
    expect(bench.entries.map(({ keys }) => keys![0]!.deleted)).toEqual([2, undefined]);
  });

  it("leaves out what the filter doesn't want, but never a refused request", () => {
    const bench = new Bench({ requests: ["write", "denied"], exceptUsers: ["robot"], prefixes: ["a"] });
    const range = RangeRequest.encode({ key: utf8("a") }).finish();
    const denied: CallOutcome = { kind: "failed", failure: definiteFailure("permission-denied") };
    bench.call("etcdserverpb.KV/Range", range, ok(new Uint8Array(0)));
    bench.call("etcdserverpb.KV/Range", range, denied);
    bench.call("etcdserverpb.KV/Put", PUT, PUT_OK, { certifiedName: "robot" });
    bench.call("etcdserverpb.KV/Put", PutRequest.encode({ key: utf8("b") }).finish(), PUT_OK);
    bench.call("etcdserverpb.KV/Put", PUT, PUT_OK);
    expect(bench.entries.map(({ operation, outcome }) => `${operation} ${outcome}`)).toEqual([
      "Range denied",
      "Put ok",
    ]);
  });

  it("refuses requests that need an entry while the log is behind, if it shall", () => {
    const bench = new Bench({ requests: ["write"] }, true);
    const range = RangeRequest.encode({ key: utf8("a") }).finish();
    bench.isBehind = true;
    expect(bench.call("etcdserverpb.KV/Put", PUT, PUT_OK)).toEqual({
      kind: "failed",
      failure: definiteFailure("audit-log-behind"),
    });
    expect(bench.call("etcdserverpb.KV/Range", range, PUT_OK)).toBe(PUT_OK);
    bench.isBehind = false;
    expect(bench.call("etcdserverpb.KV/Put", PUT, PUT_OK)).toBe(PUT_OK);
  });

  it.each([
    ["etcdserverpb.Maintenance/Snapshot", "admin"],
    ["etcdserverpb.KV/RangeStream", "read"],
    ["etcdserverpb.Watch/Watch", "read"],
  ])("refuses the stream %s while the log is behind, but only if it is audited", (name, kind) => {
    const open = (requests: readonly string[], refuses: boolean, isBehind: boolean): unknown => {
      const bench = Object.assign(new Bench({ requests }, refuses), { isBehind });
      const [method, end] = [jest.fn(() => ENDED_STREAM_CALL), jest.fn()];
      const sink = { end } as unknown as StreamSink;
      bench.audit.stream(name, method)({ timeoutMs: 1, requireLeader: false }, sink);
      return { opened: method.mock.calls.length, ends: end.mock.calls };
    };
    expect(open([kind], true, true)).toEqual({ opened: 0, ends: [[definiteFailure("audit-log-behind")]] });
    const served = { opened: 1, ends: [] };
    expect(open(["write", "denied"], true, true)).toEqual(served);
    expect(open([kind], false, true)).toEqual(served);
    expect(open([kind], true, false)).toEqual(served);
  });

  it("ends an open watch stream that asks for a new watcher while the log is behind", () => {
    const bench = new Bench({}, true);
    const inner = { ...ENDED_STREAM_CALL, receive: jest.fn(), cancel: jest.fn() };
    const end = jest.fn();
    const open = bench.audit.stream("etcdserverpb.Watch/Watch", () => inner);
    const stream = open({ timeoutMs: 1, requireLeader: false }, { end } as unknown as StreamSink);
    bench.isBehind = true;
    stream.receive(etcdserverpb.WatchRequest.encode({ progressRequest: {} }).finish());
    expect(end).not.toHaveBeenCalled();
    stream.receive(etcdserverpb.WatchRequest.encode({ createRequest: { key: utf8("a") } }).finish());
    expect(end.mock.calls).toEqual([[definiteFailure("audit-log-behind")]]);
    expect(inner.receive).toHaveBeenCalledTimes(1);
    expect(inner.cancel).toHaveBeenCalledTimes(1);
  });

  it("gives each call of a batch an entry, or the batch one if it is refused as a whole", () => {
    const bench = new Bench();
    const inner = bench.audit.method(batchOperation("put"), (_request, _context, done) => void done(PUT_OK));
    const batch = encodeBatchRequest([{ kind: "put", bytes: PUT }]);
    const whole = bench.audit.method("quorate.KV/Batch", (_request, context, done) => {
      context.observer!.identified("ann");
      inner(PUT, context, () => undefined);
      done(ok(new Uint8Array(0)));
      return undefined;
    });
    whole(batch, { timeoutMs: 1, requireLeader: false }, () => undefined);
    bench.call("quorate.KV/Batch", batch, { kind: "failed", failure: definiteFailure("invalid-auth-token") });
    expect(bench.entries).toEqual([
      expect.objectContaining({ operation: "Put", user: "ann", outcome: "ok" }),
      expect.objectContaining({ operation: "Batch", keys: [{ do: "put", key: "a" }], outcome: "denied" }),
    ]);
    expect(bench.entries[0]).not.toHaveProperty("within");
  });

  it("records each watcher of a stream, and those that the user may not have", () => {
    const bench = new Bench();
    const sink = { end: () => undefined } as unknown as StreamSink;
    const stream = bench.audit.stream("etcdserverpb.Watch/Watch", ({ observer }) => ({
      receive: (request) => {
        const { createRequest } = etcdserverpb.WatchRequest.decode(request);
        const key = createRequest?.key;
        if (key == null) return;
        observer!.watchChecked(
          { key, rangeEnd: undefined },
          key[0] === 0x62 ? "permission-denied" : undefined,
        );
      },
      endOfRequests: () => undefined,
      drained: () => undefined,
      cancel: () => undefined,
    }))({ timeoutMs: 1, requireLeader: false }, sink);
    for (const key of ["a", "b"])
      stream.receive(etcdserverpb.WatchRequest.encode({ createRequest: { key: utf8(key) } }).finish());
    stream.receive(etcdserverpb.WatchRequest.encode({ progressRequest: {} }).finish());
    stream.cancel();
    expect(bench.entries.map(({ keys, outcome }) => [keys![0]!.key, outcome])).toEqual([
      ["a", "ok"],
      ["b", "denied"],
    ]);
  });

  it.each([
    ["stopped", ["ok"]],
    ["permission-denied", ["ok", "denied"]],
  ] as const)("records an election's observer that is served and then %s as %j", (code, outcomes) => {
    const bench = new Bench();
    bench.audit.stream("v3electionpb.Election/Observe", (_context, sink) => {
      for (let responses = 0; responses < 2; responses += 1) sink.send(new Uint8Array(0));
      sink.end(definiteFailure(code));
      return ENDED_STREAM_CALL;
    })({ timeoutMs: 1, requireLeader: false }, { send: jest.fn(), end: jest.fn() } as unknown as StreamSink);
    expect(bench.entries.map(({ outcome }) => outcome)).toEqual(outcomes);
  });
});

describe("a bug in the audit of a request", () => {
  const failed = jest.fn();
  const bug = (): never => {
    throw new Error("bug");
  };
  beforeEach(() => onTelemetryFailure(failed.mockClear()));
  afterEach(() => {
    onTelemetryFailure(undefined);
    jest.restoreAllMocks();
  });

  it.each(["Put", "DeleteRange"])(
    "leaves the response of a %s as it is, and marks its entry",
    (operation) => {
      const bench = new Bench();
      const unreadable = ok(Uint8Array.of(0x0a, 0x7f));
      expect(bench.call(`etcdserverpb.KV/${operation}`, PUT, unreadable, { certifiedName: "ann" })).toBe(
        unreadable,
      );
      expect(bench.entries).toEqual([{ user: "ann", operation, incomplete: true, outcome: "ok" }]);
      expect(failed).toHaveBeenCalledTimes(1);
    },
  );

  it("lets no request pass while the log is behind", () => {
    const bench = Object.assign(new Bench({}, true), { isBehind: true });
    jest.spyOn(AuditFilter.prototype, "wantsOperation").mockImplementation(bug);
    expect(bench.call("etcdserverpb.KV/Put", PUT, PUT_OK)).toMatchObject({
      failure: { code: "audit-log-behind" },
    });
  });

  it("is told apart from one in the handler or in answering, which is not caught", () => {
    const call = (method: ApiMethod, done: () => void): unknown =>
      new Bench().audit.method("etcdserverpb.KV/Put", method)(
        PUT,
        { timeoutMs: 1, requireLeader: false },
        done,
      );
    expect(() => call(bug, jest.fn())).toThrow("bug");
    expect(() => call((_request, _context, done) => void done(PUT_OK), bug)).toThrow("bug");
    expect(failed).not.toHaveBeenCalled();
  });
});

// Goal: no value, password or token gets into the log. Method: all requests that can have one, with secrets
// in all places.
describe("the secrets in requests", () => {
  const SECRET = "hunter2-hunter2-hunter2";
  const secret = utf8(SECRET);
  const key = fc.string({ minLength: 1, maxLength: 5 }).map(utf8);

  it("are only in the fields that the next test fills", () => {
    const types = Object.keys(OPERATIONS).map((name) => rpcSchemaOf(name).request);
    const fields = Object.entries(fieldsByMessage(types)).flatMap(([message, names]) =>
      names
        .filter((name) => /value|password|token|secret|hash/i.test(name))
        .map((name) => `${message}.${name}`),
    );
    expect(fields.sort()).toEqual([
      "AuthUserAddRequest.hashedPassword",
      "AuthUserAddRequest.password",
      "AuthUserChangePasswordRequest.hashedPassword",
      "AuthUserChangePasswordRequest.password",
      "AuthUserGetRequest.with_hashed_password",
      "AuthenticateRequest.password",
      "CampaignRequest.value",
      "Compare.value",
      "ProclaimRequest.value",
      "PutRequest.ignore_value",
      "PutRequest.value",
      "UserAddOptions.no_password",
    ]);
  });

  const put = key.map((name) => ({ key: name, value: secret }));
  const compare = key.map((name) => ({ key: name, target: 3, value: secret }));
  const { txn } = fc.letrec<{
    operation: etcdserverpb.RequestOp.$Properties;
    txn: etcdserverpb.TxnRequest.$Properties;
  }>((tie) => ({
    operation: fc.oneof(
      { depthSize: "small", withCrossShrink: true },
      put.map((requestPut) => ({ requestPut })),
      key.map((name) => ({ requestDeleteRange: { key: name, prevKv: true } })),
      tie("txn").map((requestTxn) => ({ requestTxn })),
    ),
    txn: fc.record({
      compare: fc.array(compare, { maxLength: 2 }),
      success: fc.array(tie("operation"), { maxLength: 3 }),
      failure: fc.array(tie("operation"), { maxLength: 3 }),
    }),
  }));
  const user = fc.constant({ name: "ann", password: SECRET, hashedPassword: SECRET });
  const requests = fc.oneof(
    put.map((request) => ["etcdserverpb.KV/Put", PutRequest.encode(request).finish()] as const),
    txn.map((request) => ["etcdserverpb.KV/Txn", etcdserverpb.TxnRequest.encode(request).finish()] as const),
    put.map(
      (request) =>
        [
          "quorate.KV/Batch",
          encodeBatchRequest([{ kind: "put", bytes: PutRequest.encode(request).finish() }]),
        ] as const,
    ),
    user.map(
      (request) =>
        ["etcdserverpb.Auth/UserAdd", etcdserverpb.AuthUserAddRequest.encode(request).finish()] as const,
    ),
    user.map(
      (request) =>
        [
          "etcdserverpb.Auth/UserChangePassword",
          etcdserverpb.AuthUserChangePasswordRequest.encode(request).finish(),
        ] as const,
    ),
    user.map(
      (request) =>
        [
          "etcdserverpb.Auth/Authenticate",
          etcdserverpb.AuthenticateRequest.encode(request).finish(),
        ] as const,
    ),
    key.map(
      (name) =>
        [
          "v3electionpb.Election/Campaign",
          v3electionpb.CampaignRequest.encode({ name, value: secret }).finish(),
        ] as const,
    ),
    key.map(
      (name) =>
        [
          "v3electionpb.Election/Proclaim",
          v3electionpb.ProclaimRequest.encode({ leader: { name, key: name }, value: secret }).finish(),
        ] as const,
    ),
  );
  const prevKv = { key: utf8("a"), value: secret };
  const outcomes = fc.constantFrom<CallOutcome>(
    { kind: "failed", failure: definiteFailure("permission-denied", SECRET) },
    { kind: "failed", failure: unknownOutcome("timeout") },
    ok(PutResponse.encode({ header, prevKv }).finish()),
    ok(
      etcdserverpb.TxnResponse.encode({
        header,
        succeeded: true,
        responses: [{ responsePut: { prevKv } }, { responseDeleteRange: { deleted: 1, prevKvs: [prevKv] } }],
      }).finish(),
    ),
  );

  it("never get into an entry", async () => {
    const spellings = [SECRET, secret, SECRET.slice(0, 8)].map((form) => Buffer.from(form as string));
    const hidden = spellings.flatMap((form) => [
      form.toString(),
      form.toString("hex"),
      form.toString("base64").slice(0, 8),
    ]);
    await fc.assert(
      fc.property(requests, outcomes, ([name, request], outcome) => {
        const bench = new Bench();
        bench.call(name, request, outcome, { token: SECRET });
        const text = JSON.stringify(bench.entries);
        expect(hidden.filter((form) => text.includes(form))).toEqual([]);
        if (name !== "quorate.KV/Batch") expect(bench.entries).toHaveLength(1);
      }),
      { numRuns: Number(process.env["PROPERTY_RUNS"] ?? 300) },
    );
  });
});
