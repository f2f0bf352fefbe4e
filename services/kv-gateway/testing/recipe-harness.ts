import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb, wireId } from "@quorate/protocol";
import { ScriptedFanout } from "../../../libs/client/testing/scripted-fanout";
import type { CallOutcome } from "../src/call/routed-call";
import type { Abandonable, ApiMethod, CallContext } from "../src/call/api-method";
import type { GatewayOptions } from "../src/gateway";
import { grpcStatusOf } from "../src/call/request-failure";
import { SharedStore } from "./shared-store";
import { testGateway, type TestGateway } from "./test-gateway";

const NO_LIMITS: CallContext = { timeoutMs: Infinity, requireLeader: false };

interface MessageType<Message> {
  decode(bytes: Uint8Array): Message;
}

/** The state of a call: no outcome yet, a decoded response, or the error that a client sees. */
export interface TestCall<Response> extends Abandonable {
  response: Response | undefined;
  failure: string | undefined;
}

/** A gateway in virtual time with a store and a fan-out, for specs of locks and elections. */
export class RecipeHarness {
  readonly time = new VirtualTime();
  readonly parts: TestGateway;
  readonly store: SharedStore;

  constructor(options: Partial<GatewayOptions> = {}) {
    this.parts = testGateway({ clock: this.time, scheduler: this.time }, options);
    this.store = new SharedStore(this.parts.nodes);
    this.startFanout(1);
    this.parts.nodes[0].leads(5);
    this.time.advance(10);
  }

  startFanout(source: number): void {
    const { network, subjects } = this.parts;
    const transport = network.connect(`fanout${source}`);
    const { revision } = this.store;
    this.store.fanout = new ScriptedFanout({ source, revision }, { transport, subjects });
  }

  /** Lets time pass, and runs promises meanwhile. */
  async advance(ms = 30): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 1) {
      for (let turn = 0; turn < 10; turn += 1) await Promise.resolve();
      this.time.advance(1);
    }
  }

  call<Response>(
    method: ApiMethod,
    request: { finish(): Uint8Array },
    response: MessageType<Response>,
    context: Partial<CallContext> = {},
  ): TestCall<Response> {
    const testCall: TestCall<Response> = {
      response: undefined,
      failure: undefined,
      abandon: () => call?.abandon(),
    };
    const call = method(request.finish(), { ...NO_LIMITS, ...context }, (outcome: CallOutcome) => {
      if (outcome.kind === "ok") testCall.response = response.decode(Uint8Array.from(outcome.bytes));
      else testCall.failure = failureText(outcome);
    });
    return testCall;
  }

  /**
   * Waits for a call's response.
   *
   * @throws {Error} There is none within 30 ms.
   */
  async awaitResponse<Response>(testCall: TestCall<Response>): Promise<Response> {
    await this.advance();
    if (testCall.response === undefined) throw new Error(`no answer: ${testCall.failure ?? "it waits"}`);
    return testCall.response;
  }

  async grant(id: bigint): Promise<void> {
    const request = etcdserverpb.LeaseGrantRequest.encode({ ID: wireId(id), TTL: 100 });
    const { lease } = this.parts.gateway;
    await this.awaitResponse(this.call(lease.grant, request, etcdserverpb.LeaseGrantResponse));
  }

  async revoke(id: bigint): Promise<void> {
    const request = etcdserverpb.LeaseRevokeRequest.encode({ ID: wireId(id) });
    const { lease } = this.parts.gateway;
    await this.awaitResponse(this.call(lease.revoke, request, etcdserverpb.LeaseRevokeResponse));
  }

  async delete(key: string): Promise<void> {
    const request = etcdserverpb.DeleteRangeRequest.encode({ key: utf8(key) });
    const { kv } = this.parts.gateway;
    await this.awaitResponse(this.call(kv.deleteRange, request, etcdserverpb.DeleteRangeResponse));
  }

  /** Returns all keys, with their values if they are not empty. */
  async keys(): Promise<readonly string[]> {
    const everything = { key: new Uint8Array(1), rangeEnd: new Uint8Array(1) };
    const request = etcdserverpb.RangeRequest.encode(everything);
    const testCall = this.call(this.parts.gateway.kv.range, request, etcdserverpb.RangeResponse);
    const { kvs } = await this.awaitResponse(testCall);
    return kvs.map(({ key, value }) => {
      const text = decodeUtf8(value ?? new Uint8Array(0));
      return decodeUtf8(key ?? new Uint8Array(0)) + (text === "" ? "" : `=${text}`);
    });
  }
}

function failureText(outcome: Extract<CallOutcome, { kind: "failed" }>): string {
  const { code, message } = grpcStatusOf(outcome.failure);
  return `${code} ${message}`;
}
