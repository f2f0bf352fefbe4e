import { compareBytes, readUint32, readUint64, writeUint32, writeUint64 } from "@quorate/base";
import { SpoolFile } from "./spool-file";

/** A version of a key. */
export interface SortedVersion {
  /** The main revision at which this version was written. */
  readonly main: number;
  readonly key: Uint8Array;
  /** Opaque data, returned with the version. */
  readonly value: Uint8Array;
}

export interface VersionSorterOptions {
  /** The directory for sorted runs that don't fit into memory. */
  readonly directory: string;
  /** How many bytes are sorted in memory. Beyond that, the versions are written to disk as a sorted run. */
  readonly runBytesMax: number;
}

/** The byte range of a sorted run in the spool file. */
interface RunFileRange {
  readonly from: number;
  readonly to: number;
}

/** A record starts with the main revision (8 bytes) and the sizes of key and value (4 bytes each). */
const RECORD_HEADER_BYTES = 16;
/** The estimated memory overhead of one version object, in addition to the bytes of its key and value. */
const VERSION_OVERHEAD_BYTES = 250;
const RUN_BUFFER_BYTES_MAX = 128 * 1024;
const RUN_BUFFER_BYTES_MIN = 8 * 1024;
const BATCH_VERSIONS_MAX = 512;
const BATCH_BYTES_MAX = 512 * 1024;

/**
 * Sorts key versions by revision, then by key, with an external merge sort: sorted runs are written to disk
 * and then merged. So the versions need not fit into memory.
 */
export class VersionSorter implements AsyncDisposable {
  #unsortedVersions: SortedVersion[] = [];
  #unsortedBytes = 0;
  readonly #runs: RunFileRange[] = [];
  #file: SpoolFile | undefined;
  #fileBytes = 0;

  constructor(private readonly options: VersionSorterOptions) {}

  /** Adds a version without copying its bytes. Call {@link spillIfFull} regularly, to bound the memory. */
  add(version: SortedVersion): void {
    this.#unsortedVersions.push(version);
    this.#unsortedBytes += version.key.length + version.value.length + VERSION_OVERHEAD_BYTES;
  }

  /** Writes the versions to disk if they take too much memory. */
  async spillIfFull(): Promise<void> {
    if (this.#unsortedBytes < this.options.runBytesMax) return;
    const file = (this.#file ??= await SpoolFile.create(this.options.directory));
    const runStartOffset = this.#fileBytes;
    for (const version of this.#takeSorted()) {
      const record = encodeVersion(version);
      file.write(this.#fileBytes, record);
      this.#fileBytes += record.length;
      if (file.pendingBytes >= RUN_BUFFER_BYTES_MAX) await file.flush();
    }
    await file.flush();
    this.#runs.push({ from: runStartOffset, to: this.#fileBytes });
  }

  /** Yields all versions in order, in batches. No version may be added afterwards. */
  async *sorted(): AsyncGenerator<readonly SortedVersion[]> {
    // A large store has hundreds of sorted runs, each with a read buffer. To bound the memory, all these
    // buffers share the budget `runBytesMax`.
    const bytesPerRun = Math.floor(this.options.runBytesMax / this.#runs.length);
    const readBufferBytes = Math.max(RUN_BUFFER_BYTES_MIN, Math.min(RUN_BUFFER_BYTES_MAX, bytesPerRun));
    const sortedRuns: SortedRun[] = this.#runs.map((run) => new RunReader(this.#file!, run, readBufferBytes));
    sortedRuns.push(new MemoryRun(this.#takeSorted()));
    for (const source of sortedRuns) await source.refill();
    let batch: SortedVersion[] = [];
    let batchBytes = 0;
    for (;;) {
      let runWithSmallestHead: SortedRun | undefined;
      for (const source of sortedRuns)
        if (
          source.head &&
          (runWithSmallestHead?.head === undefined ||
            compareVersions(source.head, runWithSmallestHead.head) < 0)
        )
          runWithSmallestHead = source;
      if (runWithSmallestHead?.head === undefined) break;
      batch.push(runWithSmallestHead.head);
      batchBytes += runWithSmallestHead.head.key.length + runWithSmallestHead.head.value.length;
      if (!runWithSmallestHead.advance()) await runWithSmallestHead.refill();
      if (batch.length < BATCH_VERSIONS_MAX && batchBytes < BATCH_BYTES_MAX) continue;
      yield batch;
      batch = [];
      batchBytes = 0;
    }
    yield batch;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file?.[Symbol.asyncDispose]();
  }

  #takeSorted(): SortedVersion[] {
    const versions = this.#unsortedVersions.sort(compareVersions);
    this.#unsortedVersions = [];
    this.#unsortedBytes = 0;
    return versions;
  }
}

/** A sorted run. `head` is its next version, or `undefined` at the end. */
interface SortedRun {
  readonly head: SortedVersion | undefined;
  /**
   * Moves to the next version.
   *
   * @returns false if the next version is not buffered, so that `refill` must be called.
   */
  advance(): boolean;
  refill(): Promise<void>;
}

class MemoryRun implements SortedRun {
  #index = 0;

  constructor(private readonly versions: readonly SortedVersion[]) {}

  get head(): SortedVersion | undefined {
    return this.versions[this.#index];
  }

  advance(): boolean {
    this.#index += 1;
    return true;
  }

  refill(): Promise<void> {
    return Promise.resolve();
  }
}

class RunReader implements SortedRun {
  head: SortedVersion | undefined;
  #buffer = new Uint8Array(0);
  #bufferOffset = 0;
  #fileOffset: number;

  constructor(
    private readonly file: SpoolFile,
    private readonly run: RunFileRange,
    private readonly readBytes: number,
  ) {
    this.#fileOffset = run.from;
  }

  advance(): boolean {
    const decoded = decodeVersion(this.#buffer, this.#bufferOffset);
    if (decoded === undefined) return false;
    this.head = decoded.version;
    this.#bufferOffset += decoded.bytes;
    return true;
  }

  async refill(): Promise<void> {
    let bytesToRead = this.readBytes;
    while (!this.advance()) {
      const unread = this.#buffer.subarray(this.#bufferOffset);
      const length = Math.min(bytesToRead, this.run.to - this.#fileOffset);
      if (length === 0) {
        this.head = undefined;
        return;
      }
      const chunk = await this.file.read(this.#fileOffset, length);
      this.#fileOffset += chunk.length;
      const joined = new Uint8Array(unread.length + chunk.length);
      joined.set(unread);
      joined.set(chunk, unread.length);
      this.#buffer = joined;
      this.#bufferOffset = 0;
      bytesToRead *= 2; // If the loop repeats, the next record didn't fit into the buffer, so read more.
    }
  }
}

function compareVersions(a: SortedVersion, b: SortedVersion): number {
  return a.main - b.main || compareBytes(a.key, b.key);
}

function encodeVersion({ main, key, value }: SortedVersion): Uint8Array {
  const record = new Uint8Array(RECORD_HEADER_BYTES + key.length + value.length);
  writeUint64(record, 0, main);
  writeUint32(record, 8, key.length);
  writeUint32(record, 12, value.length);
  record.set(key, RECORD_HEADER_BYTES);
  record.set(value, RECORD_HEADER_BYTES + key.length);
  return record;
}

function decodeVersion(
  buffer: Uint8Array,
  offset: number,
): { readonly version: SortedVersion; readonly bytes: number } | undefined {
  if (offset + RECORD_HEADER_BYTES > buffer.length) return undefined;
  const keyOffset = offset + RECORD_HEADER_BYTES;
  const valueOffset = keyOffset + readUint32(buffer, offset + 8);
  const end = valueOffset + readUint32(buffer, offset + 12);
  if (end > buffer.length) return undefined;
  const version = {
    main: readUint64(buffer, offset),
    key: buffer.subarray(keyOffset, valueOffset),
    value: buffer.subarray(valueOffset, end),
  };
  return { version, bytes: end - offset };
}
