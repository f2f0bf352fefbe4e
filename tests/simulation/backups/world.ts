import type { BackupKey } from "@quorate/backup";
import {
  setAlignedInterval,
  randomChance,
  randomPick,
  seededPrng,
  VirtualTime,
  type Prng,
} from "@quorate/base";
import { Ledger } from "./ledger";
import type { AgentObserver, SiteView } from "./participants";
import { Target } from "./target";
import { SECOND } from "./times";
import { EMPTY_STORE_WRITE, type ClusterTimeline, type Write } from "./truth";
import { Violation } from "./violation";

export type Trace = (line: string, details?: object) => void;

const FIRST_DATE = Date.UTC(2026, 10, 23, 12);

/** The state of one seed of the backup simulation: the clusters, their target, and time. */
export class World<Site extends SiteView = SiteView> {
  readonly prng: Prng;
  /**
   * The random stream for the choices of checks. It is separate, so that a new check doesn't change what
   * happens in a seed.
   */
  readonly checkPrng: Prng;
  /** The simulated time without skipped time. It is also the monotonic clock of all agents. */
  readonly time = new VirtualTime();
  readonly target = new Target(() => this.date());
  /** The address by which all machines know the target. */
  address = "s3://backups";
  /** What the key file of all agents holds. */
  key: BackupKey | undefined;
  /** The key files and directories of earlier times, which an operator may still use. */
  readonly formerSetups: { readonly target: Target; readonly key: BackupKey | undefined }[] = [];
  readonly ledger = new Ledger(this);
  readonly observer: AgentObserver;
  readonly sites = new Set<Site>();
  /** All writes, indexed by their ids. */
  readonly writes: Write[] = [EMPTY_STORE_WRITE];
  /** How often each check had something to check. */
  readonly counts = new Map<string, number>();
  readonly requestMsMax: number;
  /** The time that has passed in jumps of the wall clocks, without running any timers. */
  skippedMs = 0;
  /** The times of the last accident, and of the last change of the target that no agent has made. */
  lastAccidentAt = 0;
  corruptAt = -Infinity;
  /** A wrong clock may have put a jump of the revision anywhere. */
  hadWrongClock = false;
  #lastId = 0;
  #violation: Violation | undefined;

  constructor(
    seed: number,
    observe: (world: World) => AgentObserver,
    private readonly print: Trace | undefined,
  ) {
    this.prng = seededPrng(seed);
    this.checkPrng = seededPrng(seed + 1);
    this.observer = observe(this);
    this.requestMsMax = randomPick(this.prng, [0, 20, 300]);
    setAlignedInterval(this.time, SECOND, () => {
      for (const site of this.sites)
        if (site.isServing && randomChance(this.prng, site.writeChance)) this.write(site.timeline);
      for (const site of this.sites)
        if (site.isServing && randomChance(this.prng, site.accessChance)) this.changeAccess(site.timeline);
      // No listing shows bit rot. So for the agents it always counts as fresh corruption that they have not
      // listed yet.
      if (this.ledger.hasBitRot(this.target)) this.corruptAt = this.time.now();
    });
  }

  /** The time since the last accident. */
  get msSinceAccident(): number {
    return this.time.now() - this.lastAccidentAt;
  }

  /** The true date, in milliseconds since 1970. */
  date(): number {
    return FIRST_DATE + this.skippedMs + this.time.now();
  }

  /** Returns the next number of a counter, for unique names and ids. */
  nextId(): number {
    return (this.#lastId += 1);
  }

  /**
   * Applies one write to a timeline.
   *
   * @param jump If not 0, the revision rises by this much without an event, and all history is compacted.
   */
  write(timeline: ClusterTimeline, jump = 0): void {
    const { last: before } = timeline.state;
    const revision = before.revision + Math.max(1, jump);
    const last = {
      id: this.writes.length,
      revision,
      before,
      hasEvent: jump === 0,
      at: this.time.now(),
    };
    this.writes.push(last);
    timeline.apply(jump === 0 ? { last } : { last, compactRevision: revision });
  }

  /** Changes users or a quota. */
  changeAccess(timeline: ClusterTimeline): void {
    timeline.apply({
      access: { ...timeline.state.access, [randomPick(this.prng, ["users", "quota"])]: this.nextId() },
    });
  }

  /** Records that an accident happens now. */
  recordAccident(): void {
    this.lastAccidentAt = this.time.now();
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  trace(line: string, details?: object): void {
    this.print?.(`${(this.time.now() / SECOND).toFixed(1).padStart(7)} ${line}`, details);
  }

  /**
   * Records a violation, which `advance` then throws. It is for checks that run inside an agent's calls,
   * where the agent would catch an exception.
   */
  report(violation: string): void {
    this.trace(`VIOLATION: ${violation}`);
    this.#violation ??= new Violation(violation);
  }

  /**
   * Runs the timers one by one, each with all promises that it settles.
   *
   * @throws {Violation}
   */
  async advance(ms: number): Promise<void> {
    const end = { isReached: false };
    // The second timer comes after the messages that are sent at that very time.
    this.time.setTimer(ms, () => this.time.post(() => this.time.post(() => (end.isReached = true))));
    while (!end.isReached && this.#violation === undefined) {
      this.time.step();
      await new Promise((resolve) => process.nextTick(resolve));
    }
    if (this.#violation !== undefined) throw this.#violation;
  }
}
