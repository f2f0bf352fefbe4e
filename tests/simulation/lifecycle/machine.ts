import { randomChance, randomInteger } from "@quorate/base";
import {
  applyChange,
  describeRefusal,
  initialMemberResponse,
  forceReplacesPeerUrls,
  markActive,
  markRunning,
  mayBeClone,
  membersToDial,
  retirementIn,
  review,
  urlsToProbeForOtherClusters,
  type QueryResponses,
  type QueriedInitialMember,
  type CopyStatus,
  type Flags,
  type OtherCluster,
  type RefusalDescription,
  type RefusalReason,
  type Review,
  type Run,
  type SideReport,
  type WaitDescription,
} from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";
import { runLifecycle, StartRefusedError } from "../../../services/raft-node/src/lifecycle/run-lifecycle";
import type { Placement } from "../../../services/raft-node/src/sites/placements";
import type { SeedContext } from "./seed-context";
import {
  lastAppliedEntry,
  tryChangeMembership,
  emptyDisk,
  firstEntry,
  lastEntry,
  storeRecord,
  type NodeData,
  type Disk,
} from "./data";
import type { Network } from "./network";
import { Node } from "./node";
import { checkFirstStart } from "./rules";
import { Killed, StartHost } from "./start-host";
import { check } from "./violation";

const NO_LOG = { warn: (): void => undefined };
/** A member with a leader checks for other clusters only at this interval. */
const REVIEW_INTERVAL_WITH_LEADER_MS = 4000;

/** Why a process has ended by itself. */
export type ExitReason =
  | RefusalReason
  | { readonly kind: "removed" }
  /** Another process runs under its member id. */
  | { readonly kind: "id-in-use" }
  /** Its flags name another member than its log. */
  | { readonly kind: "other-member" };

/** A machine with a disk, on which `quorate member` or a raft-node starts, runs or has ended. */
export class Machine {
  disk: Disk = emptyDisk();
  placement: Placement = { site: "a", leaderPriority: 1 };
  /** Set from the start of the process to its end. */
  host: StartHost | undefined;
  node: Node | undefined;
  /** What the starting process waits for. */
  wait: WaitDescription | undefined;
  exitReason: ExitReason | undefined;
  lastReview: Review = {};
  /** What a listing of its `--backup-target` gives. */
  backupListing: QueryResponses["backups"] = { kind: "listed", last: undefined, listedAt: 0 };
  /** The result of the check of `--initial-backup`. */
  initialBackup: QueryResponses["initialBackup"] = "allowed";
  #onIdle: (failure?: unknown) => void = () => undefined;
  /** Since when the member has seen the brokers of another cluster. */
  #otherBrokersSeenSince: number | undefined;

  constructor(
    readonly world: SeedContext & {
      readonly network: Network<Machine>;
      readonly machines: readonly Machine[];
    },
    public url: string,
    public flags: Flags,
  ) {}

  get name(): string {
    return this.flags.name;
  }

  get otherCluster(): OtherCluster | undefined {
    return this.lastReview.otherCluster;
  }

  /** What the log says about the end of the last process. */
  describe(exitReason: ExitReason): Omit<RefusalDescription, "code"> {
    switch (exitReason.kind) {
      case "removed":
        return { text: "removed" };
      case "id-in-use":
        return { text: "another process is this member" };
      case "other-member":
        return { text: "Check which data directory belongs to this member" };
      default:
        return describeRefusal(exitReason, this.flags, this.name);
    }
  }

  dialedUrls(): readonly string[] {
    const network = this.host?.network;
    if (network === undefined) return [];
    if (this.world.isSeparateNode) return this.world.machines.map(({ url }) => url);
    const { identity, addresses } = this.disk.record;
    const { formerPeers = [] } = addresses;
    const followsList = this.node?.data.commit && !mayBeClone(addresses);
    const initialPeers = [...this.flags.seedPeerUrls, ...(followsList ? [] : network.peers)];
    return [
      ...initialPeers.filter((url) => network.blockedUrls?.includes(url) !== true),
      ...(followsList ? [...identity!.peers, ...formerPeers] : this.host!.dialedUrls),
    ];
  }

  start(): void {
    if (this.host !== undefined) return;
    this.exitReason = undefined;
    const host = new StartHost(this, () => this.#onIdle());
    host.resume = () => void this.#run(host);
    this.host = host;
  }

  end(reason?: ExitReason): void {
    if (reason !== undefined) this.world.recordEvent(`${this.name} ends: ${this.describe(reason).text}`);
    if (this.node !== undefined) this.node.leader = undefined;
    this.host = undefined;
    this.node = undefined;
    this.wait = undefined;
    this.#otherBrokersSeenSince = undefined;
    this.lastReview = {};
    this.exitReason = reason;
    this.world.network.invalidateCaches();
  }

  restart(): void {
    this.end();
    this.start();
  }

  /** Lets the starting process take its steps, until it waits, runs or ends. */
  advance(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onIdle = (failure) => (failure === undefined ? resolve() : reject(failure as Error));
      this.host!.resume!();
    });
  }

  /** Does what `RivalClusterMonitor` and `PeerTracker` do every second. */
  reviewPeers(): void {
    const { disk, world } = this;
    const node = this.node!;
    const { members } = node.membership;
    const { identity } = disk.record;
    const peers = membersToDial(
      { id: node.id, peerUrls: this.flags.peerUrls },
      members,
      identity?.peers ?? [],
    ).flatMap(({ peerUrls }) => peerUrls);
    if (!world.isSeparateNode && members.length > 0 && peers.join() !== identity!.peers.join()) {
      disk.record = { ...disk.record, identity: { ...identity!, peers } };
      world.network.invalidateCaches();
    }
    const hasOrder = (disk.stagedRestore ?? disk.inPlaceIntent) !== undefined;
    const isSteady =
      node.leader &&
      !this.otherCluster &&
      this.#otherBrokersSeenSince === undefined &&
      !hasOrder &&
      this.callers().length === 0;
    if (isSteady && world.now % REVIEW_INTERVAL_WITH_LEADER_MS !== 0) return;
    const voters = members.filter(
      ({ id }) => id !== node.id && node.membership.configuration.incoming.includes(id),
    );
    this.lastReview = review({
      ...{
        flags: this.flags,
        record: disk.record,
        hasRecoveryIntent: hasOrder,
        members,
        memberId: node.id,
      },
      ...{ cluster: this.host!.network!.cluster, lineage: node.lineage, ownStatus: toCopyStatus(node) },
      writes: {
        writtenAfter: lastAppliedEntry(node.data).wroteAt ?? 0,
        isUnused: node.isUnused,
        lacksEntry: (entry) => node.lacks(entry),
      },
      otherRestores: this.lastReview.otherRestores,
      otherBrokersSeenMs: world.now - (this.#otherBrokersSeenSince ?? world.now),
      responses: {
        notices: this.linkedNodes().map(({ notice }) => notice),
        ...(!world.isSeparateNode && {
          serverInfos: this.serverInfos([
            ...urlsToProbeForOtherClusters({ record: disk.record, members }),
            ...this.flags.seedPeerUrls,
            ...this.#announcedUrls(),
          ]),
          callers: this.callers(),
          sideReports: this.sideReports(),
        }),
        ...(!node.leader && { initialMembers: this.queryInitialMembers(voters) }),
      },
    });
    const {
      changes = [],
      restarts,
      refusal,
      seesOtherBrokers: meetsOtherBrokers,
      urlsToDial: calls = [],
    } = this.lastReview;
    this.#otherBrokersSeenSince =
      meetsOtherBrokers === true ? (this.#otherBrokersSeenSince ?? world.now) : undefined;
    for (const url of calls) this.host!.dialedUrls.add(url);
    if (calls.length > 0 || changes.length > 0) world.network.invalidateCaches();
    if (refusal !== undefined) return this.end(refusal.reason);
    if (changes.length > 0) storeRecord(disk, changes.reduce(applyChange, disk.record));
    if (restarts !== true) return;
    this.restart();
    // A cancelled or repeated recovery must cope with members that were killed at any step.
    if (world.now < world.interruptsUntil && randomChance(world.prng, 0.3))
      this.host!.changesLeft = randomInteger(world.prng, 1, 6);
  }

  linkedNodes(): readonly Node[] {
    return this.world.network.linkedNodes(this);
  }

  serverInfos(urls: readonly string[]): QueryResponses["serverInfos"] {
    return [...new Set(urls)]
      .filter((url) => url !== this.url)
      .map((url) => {
        const other = this.world.network.reach(this, url);
        const network = other?.host?.network;
        if (network === undefined) return { url, problem: "no answer", isPermanent: false };
        return { ...network, url, name: other!.name };
      });
  }

  callers(): QueryResponses["callers"] {
    const { network, isListening, connectedAt } = this.host!;
    if ((network === undefined && !isListening) || connectedAt === this.world.now) return [];
    return this.world.network
      .callersOf(this)
      .map(({ host }) => ({ cluster: host!.network!.cluster, brokerCluster: host!.network!.brokerCluster }))
      .filter(({ brokerCluster }) => brokerCluster !== network?.brokerCluster);
  }

  #announcedUrls(): string[] {
    const { machines, network } = this.world;
    return machines.flatMap((other) =>
      other.lastReview.urlsToAnnounceTo?.includes(this.url) === true &&
      network.reach(other, this.url) === this
        ? other.url
        : [],
    );
  }

  sideReports(): SideReport[] {
    const { machines, network } = this.world;
    if (this.host!.network === undefined) return [];
    return machines.flatMap((other) => {
      const { outgoingReport: tells } = other.lastReview;
      return tells?.urls.includes(this.url) === true && network.reach(other, this.url) === this
        ? tells.report
        : [];
    });
  }

  queryInitialMembers(
    initialMembers: readonly Pick<QueriedInitialMember, "id" | "name">[],
  ): QueriedInitialMember[] {
    const linked = this.world.network.linked(this);
    return initialMembers.map(({ id, name }) => {
      const other = linked.find(({ node, host }) => (node?.id ?? host!.initialMemberId) === id);
      return { id, name, response: other && other.#initialMemberResponse() };
    });
  }

  #initialMemberResponse(): QueriedInitialMember["response"] {
    const { record } = this.disk;
    return this.node === undefined
      ? initialMemberResponse(record, this.flags, this.host!)
      : { kind: "begun", agreement: record.agreement, copy: toCopyStatus(this.node) };
  }

  async #run(host: StartHost): Promise<void> {
    try {
      this.#open(await runLifecycle(host, { clock: { now: () => this.world.now }, logger: NO_LOG }));
    } catch (error) {
      if (error instanceof StartRefusedError) this.end(error.reason);
      else if (error instanceof Killed) this.end();
      else return this.#onIdle(error);
    }
    this.#onIdle();
  }

  #open({ identity, lineage, data: dataAction }: Run): void {
    const { disk, world } = this;
    const memberId = identity.memberId as MemberId;
    const { clusterId } = identity;
    world.recordEvent(`${this.name} runs (${dataAction}) as ${memberId} in cluster ${clusterId}`);
    check(
      dataAction !== "open" || retirementIn(disk.record, clusterId) === undefined,
      () => `${this.name} votes again with data that it has retired`,
    );
    const stored = dataAction === "create" ? undefined : disk.data!;
    if (stored && (stored.memberId !== memberId || (dataAction === "open" && stored.clusterId !== clusterId)))
      return this.end({ kind: "other-member" });
    const blank = { memberId, clusterId, origin: undefined, term: 0, log: [], commit: 0, starts: 0 };
    let data: NodeData;
    if (dataAction === "force") data = this.#forceNewCluster(disk.data!, clusterId);
    else if (dataAction === "create") data = blank;
    else data = disk.data!;
    if (dataAction === "create") checkFirstStart(this, memberId, lineage);
    if (dataAction === "create" && identity.origin === "founder")
      Object.assign(data, { ...world.bootstrapData(lineage, this.flags), commit: 1, term: 1 });
    if (data.origin !== undefined) data.origin.identity ??= lineage;
    data.starts += 1;
    const formerId = disk.data?.clusterId;
    disk.data = data;
    const active = markActive({ ...disk.record, ...(dataAction === "force" && { lineage }) });
    storeRecord(disk, world.hasIdsInFlags ? active : markRunning(active, identity, [this.url]), formerId);
    this.wait = undefined;
    // Of two raft-nodes with one id, the later one ends. The brokers of two members with one name don't
    // connect.
    const duplicate = this.linkedNodes().find(
      ({ id, data }) => id === memberId && data.clusterId === clusterId,
    );
    if (duplicate !== undefined && world.isSeparateNode) return this.end();
    if (duplicate !== undefined && duplicate.machine.name !== this.name)
      return this.end({ kind: "id-in-use" });
    // A raft-node with data connects only now.
    this.host!.network ??= {
      cluster: identity.cluster,
      brokerCluster: identity.cluster,
      ancestors: [],
      peers: [],
    };
    // A gateway may follow a forced cluster, because an operator has made it.
    this.node = new Node(this, data, dataAction === "force" ? { ...lineage, restoredIndex: 0 } : lineage);
    world.network.invalidateCaches();
  }

  #forceNewCluster(data: NodeData, clusterId: bigint): NodeData {
    if (data.clusterId === clusterId) return data;
    const last = lastEntry(data);
    const member = { id: data.memberId, name: this.name, peerUrls: [this.url], clientUrls: [] };
    let membership = tryChangeMembership(last.membership, { kind: "refound", clusterId, member })!;
    if (this.flags.hasOwnBroker && forceReplacesPeerUrls(member, last.membership.members, false))
      membership = tryChangeMembership(membership, {
        kind: "update",
        id: member.id,
        peerUrls: member.peerUrls,
      })!;
    const entry = data.log.length === 0 ? firstEntry(clusterId, [member]) : { ...last, membership };
    const log = [...data.log, { ...entry, term: this.world.nextTerm() }];
    const origin = Object.assign(this.world.newOrigin("forced"), { forcedFrom: data.origin });
    return { ...data, clusterId, origin, log, commit: log.length };
  }
}

function toCopyStatus({ data, lineage: { clusterId, mark }, leader }: Node): CopyStatus {
  const { revision } = lastAppliedEntry(data);
  return {
    clusterId,
    mark,
    revision,
    lastIndex: data.log.length,
    appliedIndex: data.commit,
    hasLeader: !!leader,
  };
}
