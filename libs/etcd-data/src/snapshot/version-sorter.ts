import { compareBytes, readUint32, readUint64, writeUint32, writeUint64 } from "@quorate/base";
import { SpoolFile } from "./spool-file";

/** A version of a key. */
export interface SortedVersion {
  /** The main revision that wrote it. */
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
interface Run {
  readonly from: number;
  readonly to: number;
}

/** A record starts with the main revision (8 bytes) and the sizes of key and value (4 bytes each). */
const HEADER_BYTES = 16;
/** Memory that a version takes in addition to its bytes, estimated. */
const OBJECT_BYTES = 250;
const READ_BYTES = 128 * 1024;
const READ_BYTES_MIN = 8 * 1024;
const BATCH_VERSIONS = 512;
const BATCH_BYTES = 512 * 1024;

/**
 * Sorts versions by revision, then by key. It writes sorted runs to disk and merges them, so it can sort more
 * versions than fit into memory.
 */
export class VersionSorter implements AsyncDisposable {
  #versions: SortedVersion[] = [];
  #bytes = 0;
  readonly #runs: Run[] = [];
  #file: SpoolFile | undefined;
  #fileBytes = 0;

  constructor(private readonly options: VersionSorterOptions) {}

  /** Adds a version without copying its bytes. Call {@link spillIfFull} regularly, to bound the memory. */
  add(version: SortedVersion): void {
    this.#versions.push(version);
    this.#bytes += version.key.length + version.value.length + OBJECT_BYTES;
  }

  /** Writes the versions to disk if they take too much memory. */
  async spillIfFull(): Promise<void> {
    if (this.#bytes < this.options.runBytesMax) return;
    const file = (this.#file ??= await SpoolFile.create(this.options.directory));
    const from = this.#fileBytes;
    for (const version of this.#takeSorted()) {
      const record = encode(version);
      file.write(this.#fileBytes, record);
      this.#fileBytes += record.length;
      if (file.pendingBytes >= READ_BYTES) await file.flush();
    }
    await file.flush();
    this.#runs.push({ from, to: this.#fileBytes });
  }

  /** Yields all versions in order, in batches. No version may be added afterwards. */
  async *sorted(): AsyncGenerator<readonly SortedVersion[]> {
    // A large store has hundreds of runs, so their buffers share the memory of one run.
    const bytesPerRun = Math.floor(this.options.runBytesMax / this.#runs.length);
    const readBytes = Math.max(READ_BYTES_MIN, Math.min(READ_BYTES, bytesPerRun));
    const sources: SortedRun[] = this.#runs.map((run) => new RunReader(this.#file!, run, readBytes));
    sources.push(new MemoryRun(this.#takeSorted()));
    for (const source of sources) await source.refill();
    let batch: SortedVersion[] = [];
    let batchBytes = 0;
    for (;;) {
      let smallest: SortedRun | undefined;
      for (const source of sources)
        if (source.head && (smallest?.head === undefined || compareVersions(source.head, smallest.head) < 0))
          smallest = source;
      if (smallest?.head === undefined) break;
      batch.push(smallest.head);
      batchBytes += smallest.head.key.length + smallest.head.value.length;
      if (!smallest.advance()) await smallest.refill();
      if (batch.length < BATCH_VERSIONS && batchBytes < BATCH_BYTES) continue;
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
    const versions = this.#versions.sort(compareVersions);
    this.#versions = [];
    this.#bytes = 0;
    return versions;
  }
}

/** A sorted run. `head` is its next version, or `undefined` at the end. */
interface SortedRun {
  readonly head: SortedVersion | undefined;
  /**
   * Moves to the next version.
   *
   * @returns false if `refill` must be called for it.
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
    private readonly run: Run,
    private readonly readBytes: number,
  ) {
    this.#fileOffset = run.from;
  }

  advance(): boolean {
    const decoded = decode(this.#buffer, this.#bufferOffset);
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
      bytesToRead *= 2; // the version is larger than the buffer
    }
  }
}

function compareVersions(a: SortedVersion, b: SortedVersion): number {
  return a.main - b.main || compareBytes(a.key, b.key);
}

function encode({ main, key, value }: SortedVersion): Uint8Array {
  const record = new Uint8Array(HEADER_BYTES + key.length + value.length);
  writeUint64(record, 0, main);
  writeUint32(record, 8, key.length);
  writeUint32(record, 12, value.length);
  record.set(key, HEADER_BYTES);
  record.set(value, HEADER_BYTES + key.length);
  return record;
}

function decode(
  buffer: Uint8Array,
  offset: number,
): { readonly version: SortedVersion; readonly bytes: number } | undefined {
  if (offset + HEADER_BYTES > buffer.length) return undefined;
  const keyOffset = offset + HEADER_BYTES;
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
