import type { AgentStatus, BackupNotice } from "@quorate/backup-agent";
import { EMPTY_BYTES, randomPick, decodeUtf8, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { ScriptedMemory } from "../../../services/backup-agent/testing/scripted-memory";
import { withAgentReport, type KnownBackups } from "../../../services/raft-node/src/disaster/known-sources";
import { AgentProcess } from "./agent-process";
import { CLUSTER, serveMember, SUBJECTS, type MemberViews } from "./members";
import type { AgentSettings, SiteView } from "./participants";
import { checkRequested } from "./request-checks";
import type { Target } from "./target";
import type { ClusterTimeline, State } from "./truth";
import type { World } from "./world";

const THREE_MEMBER_IDS = [1n, 2n, 3n] as bigint[] as MemberId[];

/** The machines of one cluster, with their own brokers and agents. Accidents give them other data. */
export class Site implements MemberViews, SiteView {
  readonly name: string;
  readonly network: MemoryNetwork;
  readonly members: readonly MemberId[];
  readonly memory = new ScriptedMemory();
  /** The member starts that are recorded in the data of each timeline. */
  readonly #starts = new Map<ClusterTimeline | undefined, ScriptedMemory["starts"]>();
  readonly agents = new Set<AgentProcess>();
  /** Old copies of its data directory. */
  readonly copies: State[] = [];
  /** The timelines that have run at this site, the current one last, with the times at which they began. */
  readonly timelines: { readonly timeline: ClusterTimeline; readonly at: number }[] = [];
  /** The last state that its members have sent, for each revision and log index. */
  readonly sentStates = new Map<string, State>();
  /** The chance of a write in each second. */
  writeChance: number;
  /** The chance of a change of users or quotas in each second. */
  readonly accessChance: number;
  /**
   * What the first member remembers of the backups. `reportedBackup` is the id of the last one that an agent
   * has reported to it.
   */
  knownBackups: readonly KnownBackups[] = [];
  reportedBackup: string | undefined;
  /** Its agents run on the machine of this number, and on the next one. */
  firstMachine = 1;
  /** Set while the share is not mounted: the directory below the mount point. */
  belowMount: Target | undefined;
  readonly busy = new Set<MemberId>();
  /** True while the operator waits for the response to `--begin-anew`. */
  isBeginAnewPending = false;
  incarnation = 1;
  /** The state at which all members are while they replay their logs. */
  replaying: State | undefined;
  #clockErrorMs = 0;
  /**
   * Set while the agents reach no member, or only one that has stopped at `state`. The others take writes
   * meanwhile.
   */
  partition: { readonly at: number; readonly state: State | undefined } | undefined;
  /** When the last partition or replay began and ended. */
  lastPartition = { from: -Infinity, to: -Infinity };
  /** The state at which the last member hangs. */
  lagging: State | undefined;
  /** The members are restarting until this time. */
  #downUntil = 0;
  readonly #client: Transport;

  constructor(
    private readonly world: World,
    timeline: ClusterTimeline,
    public settings: AgentSettings,
  ) {
    const { time, prng } = world;
    this.name = `site${world.nextId()}`;
    this.network = new MemoryNetwork({}, { clock: time, scheduler: time, prng });
    this.members = randomPick(
      prng,
      [1, 1, 3].map((count) => THREE_MEMBER_IDS.slice(0, count)),
    );
    this.writeChance = randomPick(prng, [0, 0.03, 0.1, 0.4]);
    this.accessChance = randomPick(prng, [0, 0, 0.01, 0.05]);
    this.#begin(timeline);
    this.#client = this.network.connect("client");
    for (const member of this.members) serveMember(member, this.network.connect(`n${member}`), this);
  }

  get timeline(): ClusterTimeline {
    return this.timelines.at(-1)!.timeline;
  }

  get voters(): readonly MemberId[] {
    return this.partition === undefined ? this.members : THREE_MEMBER_IDS;
  }

  get leader(): MemberId | undefined {
    return this.partition === undefined ? this.members[0] : undefined;
  }

  get isRunning(): boolean {
    return this.world.time.now() >= this.#downUntil;
  }

  get isReplaying(): boolean {
    return this.replaying !== undefined;
  }

  get isServing(): boolean {
    return this.isRunning && !this.isReplaying;
  }

  /** How far the clocks of its machines are ahead. */
  get clockErrorMs(): number {
    return this.#clockErrorMs;
  }

  set clockErrorMs(ms: number) {
    this.#clockErrorMs = ms;
    this.timeline.setClock(ms);
  }

  /** Returns the date by the clocks of this site's machines. */
  date(): number {
    return this.world.date() + this.clockErrorMs;
  }

  stateOf(member: MemberId): State | undefined {
    if (!this.isRunning) return undefined;
    if (this.partition !== undefined) return member === this.members[0] ? this.partition.state : undefined;
    return (member === this.members[2] ? this.lagging : undefined) ?? this.replaying ?? this.timeline.state;
  }

  onStateSent(state: State): void {
    this.sentStates.set(`${state.last.revision} ${state.index}`, state);
  }

  onStatusReport(json: string): void {
    const status = JSON.parse(json) as AgentStatus;
    this.knownBackups = withAgentReport(this.knownBackups, CLUSTER, status);
    this.reportedBackup = status.last?.id;
  }

  /** Starts all members again on their own data, of which they have applied only `state`. */
  replayFrom(state: State): void {
    this.replaying = state;
    this.incarnation += 1;
    this.memory.start(this.timeline.state.index);
    this.#starts.set(this.timeline, this.memory.starts);
  }

  /** Stops all members, and starts them on other data. */
  restartWith(timeline: ClusterTimeline, downMs: number): void {
    this.#begin(timeline);
    this.#downUntil = this.world.time.now() + downMs;
    this.partition = undefined;
    this.lagging = undefined;
  }

  #begin(timeline: ClusterTimeline): void {
    this.timelines.push({ timeline, at: this.world.time.now() });
    timeline.setClock(this.#clockErrorMs);
    this.knownBackups = [];
    this.reportedBackup = undefined;
    const isCopy = timeline.source?.timeline.lineage === timeline.lineage;
    this.memory.start(
      timeline.source?.index ?? 0,
      (isCopy && this.#starts.get(timeline.source?.timeline)) || [],
    );
    this.#starts.set(timeline, this.memory.starts);
  }

  startAgent(isUnrelated = false): void {
    const isTaken = [...this.agents].some(({ machine }) => machine === this.firstMachine);
    this.agents.add(new AgentProcess(this.world, this, this.firstMachine + Number(isTaken), isUnrelated));
  }

  /** Requests a backup, as `quorate backup now` does. */
  requestBackup(full: boolean, beginAnew = false): void {
    const request = utf8(JSON.stringify({ full, beginAnew }));
    const reply = `backup-now.${this.world.nextId()}`;
    const { state } = this.timeline;
    this.isBeginAnewPending ||= beginAnew;
    this.#client.subscribe(reply, ({ payload }) => {
      // Without an active agent, the broker answers with an empty message.
      if (payload.length === 0) return;
      const notice = JSON.parse(decodeUtf8(payload)) as BackupNotice;
      if (beginAnew && notice.kind !== "progress") this.isBeginAnewPending = false;
      checkRequested(this.world, this, state, notice);
    });
    this.#client.publish(SUBJECTS.api("backup", "now"), request, { reply });
  }

  /**
   * Queries the status of the active agent. This takes no virtual time.
   *
   * @returns `undefined` if no agent is active.
   */
  async status(): Promise<AgentStatus | undefined> {
    let status: AgentStatus | undefined;
    this.#client.request(SUBJECTS.api("backup", "status"), EMPTY_BYTES, { timeoutMs: 1 }, (result) => {
      if (result.kind === "answer") status = JSON.parse(decodeUtf8(result.payload)) as AgentStatus;
    });
    await this.world.advance(0);
    return status;
  }
}
