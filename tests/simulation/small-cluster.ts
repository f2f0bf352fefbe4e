import { seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import { Subjects, type RawCommand } from "@quorate/wire";
import type { CallOutcome, WriteKind } from "../../services/kv-gateway/src/call/routed-call";
import { SimulatedGateway } from "./simulated-gateway";
import { SimulatedMember } from "./simulated-member";
import type { SimulatedMemberOptions } from "./simulated-member-options";

const IDS = [11n, 12n, 13n] as MemberId[];

/**
 * Three members and a gateway, for tests that corrupt one member on purpose. If corruption is found in a
 * member, it ends like a real process.
 */
export class SmallCluster {
  readonly time = new VirtualTime();
  readonly network: MemoryNetwork;
  readonly subjects = new Subjects(parseClusterName("sim"));
  readonly members: SimulatedMember[];
  readonly fenced = new Map<SimulatedMember, string>();
  readonly gateway: SimulatedGateway;
  #puts = 0;

  /** @param perMember Further options for the first member, the second, and the third. */
  constructor(
    seed: number,
    options: Partial<SimulatedMemberOptions> = {},
    perMember: readonly Partial<SimulatedMemberOptions>[] = [],
  ) {
    const { time, subjects } = this;
    const prng = seededPrng(seed);
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng });
    this.network = network;
    this.members = (options.configuration?.incoming ?? IDS).map(
      (memberId, index) =>
        new SimulatedMember(
          {
            name: `n${index + 1}`,
            memberId,
            clusterId: 0xc1n,
            configuration: { incoming: IDS, outgoing: [], learners: [] },
            logSpeed: { turnMsMax: 4, stallChance: 0, stallMsMax: 0 },
            applySpeed: { turnMsMax: 4, stallChance: 0, stallMsMax: 0 },
            cacheBytesMax: 300,
            state: { cacheBytesMax: 0 }, // a cache would hide corrupt rows
            autoCompaction: undefined,
            // So the member recovers by a snapshot, or from its own log.
            logKeepEntries: seed % 2 === 0 ? 5 : 5000,
            logKeepBytesMax: 1024 * 1024,
            snapshotChunkBytes: 2000,
            quota: { quotaBytes: Infinity, alarmClearing: "auto" },
            mixesBuilds: false,
            strictAnchor: false,
            ...options,
            ...perMember[index],
          },
          {
            time,
            prng,
            network,
            subjects,
            applied: () => undefined,
            spaceAlarm: () => undefined,
            corrupt: (member, why) => this.#fence(member, why),
          },
        ),
    );
    this.gateway = new SimulatedGateway(
      { id: 1n, timeoutMs: 3000 },
      { time, subjects, transport: network.connect("g") },
    );
    for (const member of this.members) member.start();
  }

  /** Advances the time, and lets pending promises continue. */
  async advance(durationMs: number): Promise<void> {
    for (let passed = 0; passed < durationMs; passed += 50) {
      this.time.advance(50);
      await new Promise<void>((resolve) => setImmediate(resolve));
    }
  }

  /** @returns The number of acknowledged writes, sent one after the other. */
  async write(count: number, key: Uint8Array): Promise<number> {
    let acknowledged = 0;
    for (let index = 0; index < count; index += 1) {
      const bytes = etcdserverpb.PutRequest.encode({ key, value: utf8(`${(this.#puts += 1)}`) }).finish();
      this.gateway.write(
        { kind: "put", bytes },
        (outcome) => (acknowledged += Number(outcome.kind === "ok")),
      );
      await this.advance(100);
    }
    await this.advance(3000);
    return acknowledged;
  }

  /**
   * Sends one request.
   *
   * @returns An object that gets the outcome later.
   */
  send(command: RawCommand & { readonly kind: WriteKind }): { outcome?: CallOutcome } {
    const response: { outcome?: CallOutcome } = {};
    this.gateway.write(command, (outcome) => {
      response.outcome =
        outcome.kind === "ok" ? { kind: "ok", bytes: Uint8Array.from(outcome.bytes) } : outcome;
    });
    return response;
  }

  /**
   * Writes new keys without waiting in between.
   *
   * @returns The keys that are acknowledged so far.
   */
  writeMany(prefix: string, count: number): ReadonlySet<string> {
    const acknowledged = new Set<string>();
    for (let index = 0; index < count; index += 1) {
      const key = `${prefix}${index}`;
      const bytes = etcdserverpb.PutRequest.encode({ key: utf8(key), value: utf8("v") }).finish();
      this.gateway.write({ kind: "put", bytes }, (outcome) => {
        if (outcome.kind === "ok") acknowledged.add(key);
      });
    }
    return acknowledged;
  }

  /** Returns the keys that start with `prefix`. */
  async keys(prefix: string): Promise<ReadonlySet<string>> {
    const rangeEnd = utf8(prefix);
    rangeEnd[rangeEnd.length - 1]! += 1;
    const bytes = etcdserverpb.RangeRequest.encode({ key: utf8(prefix), rangeEnd, keysOnly: true }).finish();
    const keys = new Set<string>();
    this.gateway.read({ kind: "range", bytes }, (outcome) => {
      if (outcome.kind !== "ok") return;
      for (const { key } of etcdserverpb.RangeResponse.decode(outcome.bytes).kvs) keys.add(decodeUtf8(key!));
    });
    await this.advance(2000);
    return keys;
  }

  get leader(): SimulatedMember {
    return this.members.find((member) => member.node?.status().leader === member.id)!;
  }

  get followers(): SimulatedMember[] {
    return this.members.filter((member) => member !== this.leader);
  }

  /** The members named in alarms, according to each running member. */
  get alarms(): bigint[][] {
    return this.members.flatMap((member) => {
      const alarms = member.node?.status().alarms;
      return alarms === undefined ? [] : [alarms.map(({ memberId }) => memberId)];
    });
  }

  get effectHashes(): number[] {
    return this.members.flatMap((member) => member.node?.status().effectHash ?? []);
  }

  #fence(member: SimulatedMember, why: string): void {
    if (this.fenced.has(member)) return;
    this.fenced.set(member, why);
    void member.node!.leaveAfterCorruption(why, 1000).then(() => member.crash(false));
  }
}
