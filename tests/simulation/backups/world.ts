import type { BackupKey } from "@quorate/backup";
import { everyBeat, randomChance, randomPick, seededPrng, VirtualTime, type Prng } from "@quorate/base";
import { Ledger } from "./ledger";
import type { AgentObserver, SiteFacts } from "./participants";
import { Target } from "./target";
import { SECOND } from "./times";
import { EMPTY, type Life, type Write } from "./truth";
import { Violation } from "./violation";

export type Trace = (line: string, details?: object) => void;

const FIRST_DATE = Date.UTC(2026, 10, 23, 12);

/** The clusters, their target, and time. */
export class World<Site extends SiteFacts = SiteFacts> {
  readonly prng: Prng;
  /** For the choices of checks. So a new check doesn't change what happens in a seed. */
  readonly checkPrng: Prng;
  /** The ticked time, which is also the monotonic clock of all agents. */
  readonly time = new VirtualTime();
  readonly target = new Target(() => this.date());
  /** By which all machines know the target. */
  address = "s3://backups";
  /** What the key file of all agents holds. */
  key: BackupKey | undefined;
  /** The key files and directories of earlier times, which an operator may still use. */
  readonly formerMeans: { readonly target: Target; readonly key: BackupKey | undefined }[] = [];
  readonly ledger = new Ledger(this);
  readonly observer: AgentObserver;
  readonly sites = new Set<Site>();
  /** By their ids. */
  readonly writes: Write[] = [EMPTY];
  /** How often each check had something to check. */
  readonly counts = new Map<string, number>();
  readonly requestMsMax: number;
  /** The time that has passed without being ticked. */
  skippedMs = 0;
  /** The times of the last accident, and of the last change of the target that no agent has made. */
  disturbedAt = 0;
  damagedAt = -Infinity;
  /** A wrong clock may have put a jump of the revision anywhere. */
  hadWrongClock = false;
  #drawn = 0;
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
    everyBeat(this.time, SECOND, () => {
      for (const site of this.sites)
        if (site.isServing && randomChance(this.prng, site.writeChance)) this.write(site.life);
      for (const site of this.sites)
        if (site.isServing && randomChance(this.prng, site.accessChance)) this.changeAccess(site.life);
      // No listing shows rot. So for the agents it stays as new as corruption that they have not listed yet.
      if (this.ledger.hasRot(this.target)) this.damagedAt = this.time.now();
    });
  }

  get calmMs(): number {
    return this.time.now() - this.disturbedAt;
  }

  /** The true date, in milliseconds since 1970. */
  date(): number {
    return FIRST_DATE + this.skippedMs + this.time.now();
  }

  /** Returns a new number. */
  draw(): number {
    return (this.#drawn += 1);
  }

  /** @param jump The revision rises by so much without an event, and all history is compacted. */
  write(life: Life, jump = 0): void {
    const { last: before } = life.state;
    const revision = before.revision + Math.max(1, jump);
    const last = {
      id: this.writes.length,
      revision,
      before,
      hasEvent: jump === 0,
      at: this.time.now(),
    };
    this.writes.push(last);
    life.apply(jump === 0 ? { last } : { last, compactRevision: revision });
  }

  /** Changes users or a quota. */
  changeAccess(life: Life): void {
    life.apply({
      access: { ...life.state.access, [randomPick(this.prng, ["users", "quota"])]: this.draw() },
    });
  }

  disturb(): void {
    this.disturbedAt = this.time.now();
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  trace(line: string, details?: object): void {
    this.print?.(`${(this.time.now() / SECOND).toFixed(1).padStart(7)} ${line}`, details);
  }

  /** For checks within an agent's calls, which would catch an exception. `pass` throws it. */
  report(violation: string): void {
    this.trace(`VIOLATION: ${violation}`);
    this.#violation ??= new Violation(violation);
  }

  /** Runs the timers one by one, each with all promises that it settles. @throws {Violation} */
  async pass(ms: number): Promise<void> {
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
