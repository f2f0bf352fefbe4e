import type { RequestedRole } from "@quorate/lifecycle";
import { seededPrng, decodeUtf8, utf8, VirtualTime, type Prng } from "@quorate/base";
import { etcdserverpb, parseClusterName } from "@quorate/protocol";
import type { Configuration, MemberId } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";
import { Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import type { Placement } from "../../services/raft-node/src/sites/placements";
import { HistoryViolation } from "../consistency/checkers/violation";
import { ClusterObserver } from "./cluster-observer";
import { CommitChecker } from "./commit-checker";
import { haveConverged, expectAgreement } from "./convergence";
import { HealingHost } from "./healing-host";
import { QuorumChecker } from "./quorum-checker";
import { SimulatedGateway } from "./simulated-gateway";
import { SimulatedMember } from "./simulated-member";
import { SimulatedWitness } from "./simulated-witness";

export interface HealingClusterOptions {
  readonly seed: number;
  readonly voters: number;
  readonly strictAnchor?: boolean;
  readonly perHourMax?: number;
  readonly placementOf?: (name: string) => Placement;
  /** The address of `--witness`. */
  readonly witness?: string;
}

export const SPARE_AFTER_MS = 8000;
const STEP_MS = 50;
const WRITE_EVERY_MS = 500;
/** The time within which healing must finish, as the manual guarantees. */
const HEALING_MS_MAX = 60_000;
const SPEED = { turnMsMax: 4, stallChance: 0, stallMsMax: 0 };
const NO_MEMBERS: Configuration = { incoming: [], outgoing: [], learners: [] };

/**
 * A cluster of hosts with --auto-heal under steady writes. It continuously checks the safety of Raft, which a
 * split brain would break, and that the number of voters never falls.
 */
export class HealingCluster {
  readonly time = new VirtualTime();
  readonly prng: Prng;
  readonly network: MemoryNetwork;
  readonly witness: SimulatedWitness;
  readonly hosts: HealingHost[] = [];
  /** The names of the hosts whose next sync of the log takes hours. */
  readonly hangingDisks = new Set<string>();
  /** The newest membership that any member has applied. */
  membership: Membership | undefined;
  /** The number of voters that it must have. */
  size: number;
  readonly subjects = new Subjects(parseClusterName("sim"));
  /** Every member that ever ran. */
  readonly #members: SimulatedMember[] = [];
  readonly #commits: CommitChecker;
  readonly #quorums: QuorumChecker;
  readonly #observer: ClusterObserver;
  readonly #gateway: SimulatedGateway;
  readonly #acknowledged = new Set<string>();
  #appliedIndex = 0;
  #lastId = 100n;
  #isWriting = true;

  constructor(private readonly options: HealingClusterOptions) {
    const { time } = this;
    const subjects = this.subjects;
    const now = (): number => time.now();
    this.size = options.voters;
    this.prng = seededPrng(options.seed);
    this.network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: this.prng });
    this.witness = new SimulatedWitness(time, this.prng);
    const initialMembers = {
      ...NO_MEMBERS,
      incoming: Array.from({ length: options.voters }, () => this.#nextId()),
    };
    this.#commits = new CommitChecker(
      initialMembers,
      (id) => this.#members.find((member) => member.id === id),
      (witnessKey) => this.witness.claimOf(witnessKey),
    );
    this.#quorums = new QuorumChecker({ now, subjects, commits: this.#commits });
    this.#observer = new ClusterObserver(now, this.#commits, this.#quorums);
    for (const [index, id] of initialMembers.incoming.entries()) {
      const name = `n${index + 1}`;
      this.addHost(name, "return").volume = { id, member: this.#newMember(name, id, initialMembers) };
    }
    const transport = this.network.connect("gateway");
    this.#gateway = new SimulatedGateway({ id: 1n, timeoutMs: 3000 }, { time, subjects, transport });
  }

  get leader(): HealingHost | undefined {
    return this.hosts.find(
      ({ member }) => member !== undefined && member.node?.status().leader === member.id,
    );
  }

  get voters(): HealingHost[] {
    const voters = this.membership?.configuration.incoming ?? [];
    return this.hosts.filter(({ member }) => member !== undefined && voters.includes(member.id));
  }

  /** Whether every host runs a member, no other is listed, and nothing is left to do. */
  get isFullyHealthy(): boolean {
    const { members = [], configuration = NO_MEMBERS } = this.membership ?? {};
    const runs = (id: MemberId): boolean =>
      this.hosts.some(({ member }) => member?.id === id && member.running);
    const isSettled = members.every(
      ({ id, standing, clusterVersionMax }) => runs(id) && standing !== "joining" && clusterVersionMax,
    );
    const hasSize = configuration.incoming.length === this.size && configuration.outgoing.length === 0;
    return members.length === this.hosts.length && isSettled && hasSize;
  }

  /**
   * Starts a host with an empty volume.
   *
   * @param machine Its name in the network, if another host has its name.
   */
  addHost(name: string, requestedRole: RequestedRole, machine = name): HealingHost {
    const host = new HealingHost(
      { name, requestedRole, machine },
      {},
      {
        time: this.time,
        network: this.network,
        subjects: this.subjects,
        nextId: () => this.#nextId(),
        join: (id) => this.#newMember(name, id, NO_MEMBERS),
      },
    );
    this.hosts.push(host);
    host.start();
    return host;
  }

  async advance(durationMs: number): Promise<void> {
    for (let passed = 0; passed < durationMs; passed += STEP_MS) {
      for (const host of this.hosts) host.step();
      if (this.#isWriting && this.time.now() % WRITE_EVERY_MS === 0) this.#write(`key${this.time.now()}`);
      this.time.advance(STEP_MS);
      await new Promise<void>((resolve) => setImmediate(resolve));
      this.#observer.checkLeaders(this.#members);
    }
  }

  /**
   * Advances time until a condition holds.
   *
   * @throws {HistoryViolation} It takes more than a minute.
   */
  async until(what: string, isReached: () => boolean): Promise<void> {
    for (let passed = 0; !isReached(); passed += STEP_MS) {
      if (passed >= HEALING_MS_MAX) {
        const reasons = [
          this.leader?.member?.node?.status().healing,
          ...this.hosts.map(({ verdict }) => (verdict?.kind === "granted" ? "" : verdict?.why)),
        ];
        throw new HistoryViolation(`not within a minute: ${what}. ${reasons.filter(Boolean).join("; ")}`);
      }
      await this.advance(STEP_MS);
    }
  }

  healed(): Promise<void> {
    return this.until("the full number of voters", () => this.isFullyHealthy && this.leader !== undefined);
  }

  /**
   * Ends the writes, and checks that all members are equal and have every acknowledged key.
   *
   * @throws {HistoryViolation}
   */
  async expectNothingLost(): Promise<void> {
    this.#isWriting = false;
    await this.advance(3000);
    await this.until("equal members", () => haveConverged(this.#members));
    expectAgreement(this.#members, [this.#observer.revision]);
    const missing = new Set(this.#acknowledged);
    const bytes = etcdserverpb.RangeRequest.encode({ key: utf8("key"), rangeEnd: utf8("kez") }).finish();
    this.#gateway.read({ kind: "range", bytes }, (outcome) => {
      if (outcome.kind !== "ok") return;
      for (const { key } of etcdserverpb.RangeResponse.decode(outcome.bytes).kvs)
        missing.delete(decodeUtf8(key!));
    });
    await this.advance(3000);
    if (this.#acknowledged.size === 0 || missing.size > 0)
      throw new HistoryViolation(`${missing.size} of ${this.#acknowledged.size} acknowledged keys are lost`);
  }

  /**
   * Resolves with the milliseconds until a new write was acknowledged. Like a client, it repeats one that
   * fails.
   */
  async timeToWrite(): Promise<number> {
    const since = this.time.now();
    let acknowledgedAt: number | undefined;
    await this.until("a write", () => {
      this.#write(`key${this.time.now()}t`, () => (acknowledgedAt ??= this.time.now()));
      return acknowledgedAt !== undefined;
    });
    return acknowledgedAt! - since;
  }

  /**
   * Reads the newest acknowledged key. The checkers see whether its leader had a quorum, and the key must be
   * there.
   */
  read(): void {
    const key = [...this.#acknowledged].at(-1);
    if (key === undefined) return;
    const bytes = etcdserverpb.RangeRequest.encode({ key: utf8(key) }).finish();
    this.#gateway.read({ kind: "range", bytes }, (outcome) => {
      if (outcome.kind === "ok" && etcdserverpb.RangeResponse.decode(outcome.bytes).kvs.length === 0)
        throw new HistoryViolation(`a read misses the acknowledged ${key}`);
    });
  }

  #write(key: string, acknowledged?: () => void): void {
    const bytes = etcdserverpb.PutRequest.encode({ key: utf8(key), value: utf8("v") }).finish();
    this.#gateway.write({ kind: "put", bytes }, ({ kind }) => {
      if (kind !== "ok") return;
      this.#acknowledged.add(key);
      acknowledged?.();
    });
  }

  #nextId(): MemberId {
    return (this.#lastId += 1n) as MemberId;
  }

  #newMember(name: string, memberId: MemberId, configuration: Configuration): SimulatedMember {
    const { seed, witness, perHourMax = 100, strictAnchor = false } = this.options;
    const { hangingDisks } = this;
    const logSpeed = {
      ...SPEED,
      stallMsMax: 36_000_000,
      get stallChance(): number {
        return Number(hangingDisks.has(name));
      },
    };
    const member = new SimulatedMember(
      {
        ...{ name, memberId, configuration, clusterId: 0xc1n, logSpeed, applySpeed: SPEED },
        ...{ cacheBytesMax: 300, autoCompaction: undefined, mixesBuilds: false, strictAnchor },
        logKeepEntries: seed % 2 === 0 ? 5 : 5000, // so a new member gets a snapshot, or the whole log
        logKeepBytesMax: 1024 * 1024,
        snapshotChunkBytes: 20_000,
        quota: { quotaBytes: Infinity, alarmClearing: "auto" },
        healing: { spareAfterMs: SPARE_AFTER_MS, replacementsPerHourMax: perHourMax },
        ...(this.options.placementOf && { placement: this.options.placementOf(name) }),
        ...(witness !== undefined && { witness: { address: witness, access: this.witness.accessOf(name) } }),
      },
      {
        ...{ time: this.time, prng: this.prng, network: this.network, subjects: this.subjects },
        applied: (applier, position, events) => {
          this.#observer.applied(applier, position, events);
          if (position.index > this.#appliedIndex)
            this.#applied(position.index, applier.state!.stateMachine.membership);
        },
        voted: (...args) => this.#commits.votes(...args),
        committed: (...args) => {
          this.#commits.onCommitted(...args);
          this.#quorums.onCommitted(...args);
        },
        quorums: this.#quorums,
        spaceAlarm: () => undefined,
        corrupt: (corrupt, why) => {
          throw new HistoryViolation(`${corrupt.name} differs: ${why}`);
        },
      },
    );
    this.#members.push(member);
    return member;
  }

  #applied(index: number, membership: Membership): void {
    if (!membership.isBootstrapped) return;
    const voters = membership.configuration.incoming.length;
    if (voters < this.options.voters || voters > this.size)
      throw new HistoryViolation(`the cluster has ${voters} voters at index ${index}`);
    this.#appliedIndex = index;
    this.membership = membership;
  }
}
