import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import type { Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import { LeaderTracker } from "../src/routing/leader-tracker";
import type { MemberId } from "../src/routing/leader-view";
import { MemberDirectory } from "../src/routing/member-directory";
import { NodeQueries } from "../src/routing/node-queries";
import {
  RoutedCall,
  type CallKind,
  type CallOutcome,
  type ReadCall,
  type WriteCall,
} from "../src/call/routed-call";
import { TimeoutCause } from "../src/routing/timeout-cause";
import { ScriptedNode } from "./scripted-node";

/** The outcome of a call, short enough to compare in a spec. */
export type CallResult = { readonly ok: Uint8Array } | { readonly code: string; readonly unknown: boolean };

/** The actors of one gateway in virtual time, with scripted nodes on a network in memory. */
export class RoutingHarness {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(7) });
  readonly subjects = new Subjects(parseClusterName("c1"));
  readonly transport = this.network.connect("gateway");
  readonly tracker = new LeaderTracker(200, this.transport, this.subjects, this.time);
  readonly timeoutCause = new TimeoutCause(1000, this.tracker, this.transport, this.time);
  readonly queries = new NodeQueries(this.transport, this.subjects);
  readonly directory = new MemberDirectory(undefined, this.queries, this.tracker, this.time);

  /** Returns nodes with the ids 1, 2, … None of them leads yet. */
  nodes(count: number): ScriptedNode[] {
    const members = Array.from({ length: count }, (_, index) => memberId(index + 1));
    return members.map(
      (member) =>
        new ScriptedNode(
          { member, members },
          { transport: this.connect(`node-${member}`), subjects: this.subjects },
        ),
    );
  }

  connect(name: string): Transport {
    return this.network.connect(name);
  }

  /** Runs everything that is due now. */
  settle(): void {
    this.time.advance(0);
  }

  put(
    key: string,
    timeoutMs = 7000,
    value = utf8("v"),
  ): { readonly call: WriteCall; seen: CallResult | undefined } {
    const bytes = etcdserverpb.PutRequest.encode({ key: utf8(key), value }).finish();
    return this.#call("put", bytes, timeoutMs);
  }

  /** A put that has come over the connection with this address. */
  putFrom(address: string, key: string, value: string): ReturnType<RoutingHarness["put"]> {
    const put = this.put(key, undefined, utf8(value));
    Object.assign(put.call, { address, key: utf8(key), request: { key: utf8(key), rangeEnd: undefined } });
    return put;
  }

  range(key: string, timeoutMs = 7000): { readonly call: ReadCall; seen: CallResult | undefined } {
    return this.#call("range", etcdserverpb.RangeRequest.encode({ key: utf8(key) }).finish(), timeoutMs);
  }

  #call<K extends CallKind>(
    kind: K,
    bytes: Uint8Array,
    timeoutMs: number,
  ): { readonly call: RoutedCall<K>; seen: CallResult | undefined } {
    const startedAt = this.time.now();
    const result: { call: RoutedCall<K>; seen: CallResult | undefined } = {
      seen: undefined,
      call: new RoutedCall({
        kind,
        bytes,
        startedAt,
        deadline: startedAt + timeoutMs,
        done: (outcome) => (result.seen = toCallResult(outcome)),
      }),
    };
    return result;
  }
}

export function memberId(id: number): MemberId {
  return BigInt(id) as MemberId;
}

function toCallResult(outcome: CallOutcome): CallResult {
  // The bytes are valid only during the callback.
  if (outcome.kind === "ok") return { ok: new Uint8Array(outcome.bytes) };
  return { code: outcome.failure.code, unknown: outcome.failure.unknownOutcome };
}
