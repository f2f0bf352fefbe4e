import { etcdserverpb } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import { ENDED_STREAM_CALL, type StreamSink } from "../../call/stream-method";
import { withFirstChecks, streamWithFirstChecks } from "./first-checks";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };
const BUG = new Error("bug");
const fails = (): never => {
  throw BUG;
};

function call(method: ApiMethod, compares: number) {
  const [done, metBug] = [jest.fn(), jest.fn()];
  const request = etcdserverpb.TxnRequest.encode({ compare: Array(compares).fill({}) }).finish();
  withFirstChecks(method, "etcdserverpb.TxnRequest", { entriesMax: 10, onBug: metBug })(
    request,
    CONTEXT,
    done,
  );
  return { outcomes: done.mock.calls.flat(), bugs: metBug.mock.calls.flat() };
}

describe("the first checks", () => {
  it("refuse too many entries before the method sees them", () => {
    expect(call(fails, 11)).toMatchObject({
      outcomes: [{ failure: { code: "too-many-operations" } }],
      bugs: [],
    });
  });

  it("end a call that meets a bug with an unknown outcome, and only once", () => {
    let respondLater = (): void => undefined;
    const result = call((_request, _context, done) => {
      respondLater = () => done({ kind: "ok", bytes: new Uint8Array(0) });
      return fails();
    }, 10);
    respondLater();
    expect(result).toMatchObject({
      outcomes: [{ failure: { code: "internal", unknownOutcome: true } }],
      bugs: [BUG],
    });
  });

  it.each([
    [10, "internal", [BUG]],
    [11, "message-too-large", []],
  ])("end a stream whose request has %d entries: %s", (filters, code, bugs) => {
    const [end, cancel, metBug] = [jest.fn(), jest.fn(), jest.fn()];
    const checks = { entriesMax: 10, onBug: metBug };
    const method = streamWithFirstChecks(
      () => ({ ...ENDED_STREAM_CALL, receive: fails, cancel }),
      "etcdserverpb.WatchRequest",
      checks,
    );
    const request = etcdserverpb.WatchRequest.encode({ createRequest: { filters: Array(filters).fill(1) } });
    method(CONTEXT, { end } as unknown as StreamSink).receive(request.finish());
    expect([end.mock.calls, cancel.mock.calls, metBug.mock.calls.flat()]).toMatchObject([
      [[{ code }]],
      [[]],
      bugs,
    ]);
  });
});
