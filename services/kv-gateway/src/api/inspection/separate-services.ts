// No list says which gateways, fan-outs and agents a cluster should have. So the members remember each process that has reported its
// presence, and this file decides which of the silent ones an operator still misses. All times are ages, so no clocks are compared.
import {
  PRESENCE_MS,
  type BackupRecency,
  type NoteContents,
  type OwnedCredential,
  type ProcessFacts,
} from "@quorate/inspection";
import type { AgedNote } from "@quorate/wire";
import { contentsOf, newestNotes } from "./note-contents";

export type Presence = NoteContents["presence"] & { readonly ageMs: number; readonly ageSeconds: number };

const SILENT_AFTER_MS = 3.5 * PRESENCE_MS;
/** A new process with another name may be a replacement, as in a Deployment, or an addition. So the dead one is reported for a while. */
const REPLACED_MS = 10 * 60_000;
/** Unrelated processes share these names. */
const DEFAULT_NAMES = ["kv-gateway", "watch-fanout", "backup-agent"];
const KIND_OF_NOTE = { gateway: "gateway", fanout: "fan-out", backups: "backup agent" } as const;

/** The separate services that the members know of. */
export class SeparateServices {
  readonly all: readonly Presence[];
  readonly running: readonly Presence[];
  /** Those that have fallen silent without an orderly stop, and are still missed. */
  readonly dead: readonly Presence[];

  constructor(private readonly notes: readonly AgedNote[]) {
    // The last two notes of a service may have the same age, so the age alone can't tell that it has stopped.
    const stopped = new Set(
      notes.filter((note) => contentsOf("presence", [note])[0]?.hasStopped).map(({ sender }) => sender),
    );
    this.all = newestNotes("presence", notes).map((note) => ({
      ...contentsOf("presence", [note])[0]!,
      ageMs: note.ageMs,
      hasStopped: stopped.has(note.sender),
    }));
    this.running = this.all.filter(isRunning);
    this.dead = missedOf(this.all);
  }

  /** Leaves out the last notes of ended services. The members keep them for a while, but they don't describe the present. */
  get currentNotes(): AgedNote[] {
    return this.notes.filter((note) => {
      if (!Object.hasOwn(KIND_OF_NOTE, note.kind)) return true;
      const kind = note.kind as keyof typeof KIND_OF_NOTE;
      const { process } = contentsOf(kind, [note])[0]!;
      const own = this.all.find(
        (each) => each.kind === KIND_OF_NOTE[kind] && isSameProcess(each.process, process),
      );
      return own === undefined || isRunning(own);
    });
  }

  /** The newest backup and verification of all agents, whether they run or not. */
  get backups(): BackupRecency | undefined {
    const reports = this.all.flatMap(({ backups }) => backups ?? []);
    if (reports.length === 0) return undefined;
    const made = reports.flatMap(({ last }) => last ?? []);
    const verified = reports.flatMap(({ lastVerification }) => lastVerification ?? []);
    return {
      last: made.sort((a, b) => b.createdAt - a.createdAt)[0],
      lastVerification: verified.sort((a, b) => b.at - a.at)[0],
    };
  }

  /** A dead service counts only with a credential that had expired when it fell silent, because that is the likely cause. */
  credentials(time: number): OwnedCredential[] {
    return [...this.running, ...this.dead].flatMap((each) =>
      each.credentials
        .filter(({ expiresAt }) => isRunning(each) || expiresAt <= time - each.ageMs + SILENT_AFTER_MS)
        .map((credential) => ({ ...credential, owner: `${each.kind} ${each.name}` })),
    );
  }
}

export function isSameProcess(one: ProcessFacts, other: ProcessFacts | undefined): boolean {
  return one.host === other?.host && one.startedAt === other.startedAt && one.pid === other.pid;
}

function isRunning({ hasStopped, ageMs }: Presence): boolean {
  return !hasStopped && ageMs <= SILENT_AFTER_MS;
}

/** Each start makes up for one earlier end. The likeliest pairs come first, so that the restart of one service doesn't hide the death of another. */
function missedOf(all: readonly Presence[]): Presence[] {
  const startAge = ({ ageMs, uptimeMs }: Presence): number => ageMs + uptimeMs;
  // `all` has the latest end first.
  const ended = new Set(all.filter((each) => !isRunning(each)));
  const starts = new Set(all.toSorted((a, b) => startAge(b) - startAge(a)));
  const pair = (fits: (old: Presence, next: Presence) => boolean): Presence[] =>
    [...ended].filter((old) => {
      const next = [...starts].find(
        (each) => each.kind === old.kind && startAge(each) < old.ageMs && fits(old, each),
      );
      return next !== undefined && starts.delete(next) && ended.delete(old);
    });
  pair(
    (old, next) =>
      old.name === next.name &&
      old.process.host === next.process.host &&
      old.clientUrls?.join() === next.clientUrls?.join(),
  );
  pair((old, next) => old.name === next.name && !DEFAULT_NAMES.includes(old.name));
  const replaced = pair(() => true);
  return [...ended, ...replaced.filter(({ ageMs }) => ageMs < REPLACED_MS)].filter(
    ({ hasStopped }) => !hasStopped,
  );
}
