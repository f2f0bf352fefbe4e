import { type Clock, type Scheduler, seededPrng } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { ClientMemory } from "@quorate/memory";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { NO_TRACER, type Tracer } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import { Gateway, type GatewayOptions } from "../src/gateway";
import { parseGatewayOptions } from "../src/options";
import { memberId } from "./routing-harness";
import { ScriptedNode } from "./scripted-node";

export interface TestGateway {
  readonly network: MemoryNetwork;
  readonly subjects: Subjects;
  readonly transport: Transport;
  readonly gateway: Gateway;
  /** Three members. The first is the gateway's home member. */
  readonly nodes: readonly [ScriptedNode, ScriptedNode, ScriptedNode];
}

const OPTIONS: GatewayOptions = {
  ...parseGatewayOptions([], {}),
  gateway: 0x9a7en,
  homeMember: memberId(1),
  advertiseClientUrls: ["http://gateway:2379"],
  requestTimeoutMs: 7000,
  maxRequestBytes: 1.5 * 1024 * 1024,
  prefixDepth: 0,
  wholeResponseBytes: Infinity,
  electionTimeoutMs: 1000,
  readPreference: "spread",
  writeBatchesInFlight: 2,
  readBatchesInFlight: 4,
  queueCallsMax: 1000,
  queueBytesMax: 64 * 1024 * 1024,
  watchProgressNotifyMs: 600_000,
  largeAnswerBytesMax: 100_000,
  watchStreamWindowBytes: 1024 * 1024,
  watchStreamWatchersMax: 8,
  authToken: "simple",
  tokenTtlMs: 300_000,
  bcryptCost: 4,
};

/** The id of every lease whose id the gateway chooses. */
export const GENERATED_LEASE_ID = 0x1ea5en as LeaseId;

/** New ids of members and membership changes start after this one. */
export const GENERATED_ID_BASE = 0xd0n;

/** Returns a gateway without servers, in front of three scripted nodes. */
export function testGateway(
  time: { readonly clock: Clock; readonly scheduler: Scheduler },
  options: Partial<GatewayOptions> = {},
  tracer: Tracer = NO_TRACER,
): TestGateway {
  let lastId = GENERATED_ID_BASE;
  const network = new MemoryNetwork({}, { ...time, prng: seededPrng(7) });
  const subjects = new Subjects(parseClusterName("c1"));
  const members = [memberId(1), memberId(2), memberId(3)] as const;
  const node = (member: (typeof members)[number]): ScriptedNode =>
    new ScriptedNode({ member, members }, { transport: network.connect(`node-${member}`), subjects });
  const nodes = [node(members[0]), node(members[1]), node(members[2])] as const;
  const transport = network.connect("gateway");
  const gateway = new Gateway(
    { ...OPTIONS, ...options },
    {
      transport,
      watchTransport: network.connect("gateway"),
      prng: seededPrng(8),
      subjects,
      tracer,
      clientMemory: new ClientMemory(),
      randomLeaseId: () => GENERATED_LEASE_ID,
      randomId: () => (lastId += 1n),
      randomTokenKey: () => "ab".repeat(32),
      startPasswordThread: () => {
        throw new Error("This gateway has no thread for passwords.");
      },
      wallClock: () => Date.now(),
      ...time,
    },
  );
  return { network, subjects, transport, gateway, nodes };
}
