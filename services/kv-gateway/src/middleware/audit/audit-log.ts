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

/** The approximate number of bytes that one key adds to an audit entry besides the key's own text. */
const KEY_OVERHEAD_BYTES = 80;
/**
 * The maximum total size of the keys in one audit entry. A request with more keys is split over several
 * entries, so that no key is left out and no entry exceeds 64 KiB.
 */
const ENTRY_KEY_BYTES_MAX = 32 * 1024 + KEY_OVERHEAD_BYTES;
/** A request with fewer keys than this always fits into one audit entry, however long its keys are. */
const SPLIT_KEY_COUNT_MIN = 5;

/** Writes audit entries to the audit file, and counts the entries that are lost. */
export class AuditLog {
  readonly #file: AuditFile;
  #lastSequenceNumber = 0;
  /** The number of entries that were lost since the last `EntriesLost` entry was written. */
  #unreportedLostCount = 0;
  /** The totals since the start, for metrics. */
  readonly counters = { entries: 0, lost: 0 };

  /** @throws {NodeJS.ErrnoException} The file can't be opened. */
  constructor(
    private readonly options: AuditLogOptions,
    clock: Clock,
    /** Wall-clock time in milliseconds. */
    private readonly wallClock: () => number,
    private readonly logger: Pick<Logger, "info" | "warn" | "error">,
    /** If set, each line is also passed to this function, which publishes it to subscribers. */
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
    if (keys === undefined || keys.length < SPLIT_KEY_COUNT_MIN) return this.#append(entry);
    let partNumber = 1;
    for (const keysOfPart of slicesBySize(keys, estimateKeyBytes, ENTRY_KEY_BYTES_MAX)) {
      this.#append(
        partNumber === 1 ? { ...entry, keys: keysOfPart } : { ...entry, keys: keysOfPart, part: partNumber },
      );
      partNumber += 1;
    }
  }

  /** Writes the last entries. Nothing may be recorded afterwards. */
  async close(): Promise<void> {
    this.#recordSystemEntry("AuditStop");
    const unwrittenLineCount = await this.#file.close();
    if (unwrittenLineCount === 0) return;
    const { path } = this.options;
    this.logger.error("the last entries of the audit log could not be written", {
      path,
      entries: unwrittenLineCount,
    });
  }

  #recordSystemEntry(operation: SystemOperation, details?: Readonly<Record<string, string>>): void {
    guardTelemetry("auditing", () => this.#append({ operation, ...(details && { details }), outcome: "ok" }));
  }

  #append(entry: Omit<AuditEntry, "time" | "gateway" | "n">): void {
    this.#lastSequenceNumber += 1;
    this.counters.entries += 1;
    const time = new Date(this.wallClock()).toISOString();
    const line = JSON.stringify({
      time,
      gateway: this.options.gateway,
      n: this.#lastSequenceNumber,
      ...entry,
    });
    guardTelemetry("auditing", () => this.publish?.(line));
    if (this.#file.append(line)) return;
    if (this.#unreportedLostCount === 0)
      this.logger.error(
        "the audit log is losing entries, because too many wait for the disk: check whether the disk is full or slow",
        {
          path: this.options.path,
        },
      );
    this.#unreportedLostCount += 1;
    this.counters.lost += 1;
  }

  #reportLost(): void {
    const lostCount = this.#unreportedLostCount;
    this.#unreportedLostCount = 0;
    this.logger.error("entries of the audit log were lost", { entries: lostCount });
    this.#recordSystemEntry("EntriesLost", { entries: String(lostCount) });
  }
}

/** Estimates the size of a key in an entry. */
function estimateKeyBytes({ key, end }: AuditedKey): number {
  return Buffer.byteLength(key) + Buffer.byteLength(end ?? "") + KEY_OVERHEAD_BYTES;
}
