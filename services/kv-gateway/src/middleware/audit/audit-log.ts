import type { Clock } from "@quorate/base";
import { guardTelemetry, telemetryFailed, type Logger } from "@quorate/telemetry";
import type { AuditedKey, AuditEntry, SystemOperation } from "./audit-entry";
import { AuditFile, type AuditFileOptions } from "./audit-file";
import { slicesBySize } from "./slices";

export interface AuditLogOptions extends AuditFileOptions {
  /** The name of this gateway. */
  readonly gateway: string;
}

/** The fields of an entry that the caller provides. The log adds the rest. */
export type NewEntry = Omit<AuditEntry, "time" | "gateway" | "n" | "part">;

/** The approximate size of a key's other fields in an entry. */
const KEY_FIELDS_BYTES = 80;
/**
 * The limit for the keys of one entry, in bytes. A request with more has several entries, so that no key is
 * left out and no entry is larger than 64 KiB.
 */
const ENTRY_KEY_BYTES_MAX = 32 * 1024 + KEY_FIELDS_BYTES;
/** A request with fewer keys fits into one entry, whatever they are. */
const ALWAYS_FITTING_KEYS = 5;

/** Writes entries to the file, and counts those that get lost. */
export class AuditLog {
  readonly #file: AuditFile;
  #number = 0;
  /** Entries that were lost since the last `EntriesLost`. */
  #lost = 0;
  /** The totals since the start, for metrics. */
  readonly counters = { entries: 0, lost: 0 };

  /** @throws {NodeJS.ErrnoException} The file can't be opened. */
  constructor(
    private readonly options: AuditLogOptions,
    clock: Clock,
    /** Wall-clock time in milliseconds. */
    private readonly wallClock: () => number,
    private readonly logger: Pick<Logger, "info" | "warn" | "error">,
    /** Also publishes each line to subscribers. */
    private readonly publish?: (line: string) => void,
  ) {
    const onRecovered = (): void => this.#reportLost();
    this.#file = new AuditFile(options, clock, logger, onRecovered);
    this.#recordSystemEntry("AuditStart");
  }

  /** True if entries wait because the disk refuses them or is too slow. */
  get isBehind(): boolean {
    return this.#file.isBehind;
  }

  /** Appends an entry. If that throws, the entry counts as lost. */
  record(entry: NewEntry): void {
    try {
      this.#appendInParts(entry);
    } catch (error) {
      this.counters.lost += 1;
      telemetryFailed("auditing", error);
      this.#recordSystemEntry("EntriesLost", { entries: "1" });
    }
  }

  #appendInParts(entry: NewEntry): void {
    const { keys } = entry;
    if (keys === undefined || keys.length < ALWAYS_FITTING_KEYS) return this.#append(entry);
    let part = 1;
    for (const slice of slicesBySize(keys, sizeOf, ENTRY_KEY_BYTES_MAX)) {
      this.#append(part === 1 ? { ...entry, keys: slice } : { ...entry, keys: slice, part });
      part += 1;
    }
  }

  /** Writes the last entries. Nothing may be recorded afterwards. */
  async close(): Promise<void> {
    this.#recordSystemEntry("AuditStop");
    const unwrittenLines = await this.#file.close();
    if (unwrittenLines === 0) return;
    const { path } = this.options;
    this.logger.error("the last entries of the audit log could not be written", {
      path,
      entries: unwrittenLines,
    });
  }

  #recordSystemEntry(operation: SystemOperation, details?: Readonly<Record<string, string>>): void {
    guardTelemetry("auditing", () => this.#append({ operation, ...(details && { details }), outcome: "ok" }));
  }

  #append(entry: Omit<AuditEntry, "time" | "gateway" | "n">): void {
    this.#number += 1;
    this.counters.entries += 1;
    const time = new Date(this.wallClock()).toISOString();
    const line = JSON.stringify({ time, gateway: this.options.gateway, n: this.#number, ...entry });
    guardTelemetry("auditing", () => this.publish?.(line));
    if (this.#file.append(line)) return;
    if (this.#lost === 0)
      this.logger.error(
        "the audit log is losing entries, because too many wait for the disk: check whether the disk is full or slow",
        {
          path: this.options.path,
        },
      );
    this.#lost += 1;
    this.counters.lost += 1;
  }

  #reportLost(): void {
    const lost = this.#lost;
    this.#lost = 0;
    this.logger.error("entries of the audit log were lost", { entries: lost });
    this.#recordSystemEntry("EntriesLost", { entries: String(lost) });
  }
}

/** Estimates the size of a key in an entry. */
function sizeOf({ key, end }: AuditedKey): number {
  return Buffer.byteLength(key) + Buffer.byteLength(end ?? "") + KEY_FIELDS_BYTES;
}
