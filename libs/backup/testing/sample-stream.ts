import { decodeUtf8, utf8 } from "@quorate/base";
import { BackupRepository } from "../src/backup-repository";
import type { BlobStore } from "../src/blobs/blob-store";
import type { BackupChain } from "../src/chain";
import type { BackupRecord, Manifest } from "../src/manifest";
import { readChain } from "../src/segments";
import { sampleEnd, sampleHead, NOON } from "./sample-backups";

/** A state of the made-up cluster. */
export interface SampleState {
  readonly index: number;
  readonly revision: number;
  readonly time: number;
}

/** Writes the backups of one stream. Their two chunks only say which log entries they have. */
export class SampleStream {
  readonly repository: BackupRepository;
  state: SampleState = { index: 10, revision: 10, time: NOON };
  #suffixCount = 0;

  constructor(
    store: BlobStore,
    private readonly id = "00000000000000aa",
  ) {
    this.repository = new BackupRepository({ cluster: "north", key: undefined }, { store });
  }

  nextIdSuffix(): string {
    return (this.#suffixCount += 1).toString(16).padStart(8, "0");
  }

  /** The cluster applies some entries. */
  advance(revisions = 2, ms = 1000): SampleState {
    const { index, revision, time } = this.state;
    return (this.state = { index: index + revisions + 1, revision: revision + revisions, time: time + ms });
  }

  /** @param since `undefined` for a full backup. */
  write(since: SampleState | undefined, { index, revision, time } = this.state): Promise<Manifest> {
    const sinceIndex = since?.index ?? 0;
    const head = sampleHead({
      kind: since ? "incremental" : "full",
      createdAt: time,
      revision,
      random: this.nextIdSuffix(),
      stream: { id: this.id, sinceIndex, pieces: 1 },
      sinceRevision: since?.revision ?? 0,
    });
    const chunks = async function* (): AsyncGenerator<Uint8Array> {
      yield* [utf8(`${sinceIndex}-`), utf8(`${index}`)];
    };
    // All history is compacted at once, so that no later backup can stand in for a lost one.
    const end = sampleEnd({
      revision,
      appliedIndex: index,
      compactRevision: since?.revision ?? revision,
      hashKv: undefined,
    });
    return this.repository.write({ ...head, awaitsMerge: since !== undefined }, chunks(), () => end);
  }

  async writeSegment(revisions = 2, ms = 1000): Promise<Manifest> {
    const since = this.state;
    return await this.write(since, this.advance(revisions, ms));
  }

  /**
   * Reads a chain as a restore does.
   *
   * @returns The last entry that it has got.
   * @throws It has a hole, or goes back.
   */
  async restore(point: BackupChain<BackupRecord>): Promise<number> {
    let text = "";
    for (const { chunks } of readChain(this.repository, point)) {
      for await (const chunk of chunks) text += chunk.length === 0 ? " " : decodeUtf8(chunk);
      text += " ";
    }
    let reached = 0;
    for (const [since = NaN, index = NaN] of text
      .trim()
      .split(" ")
      .map((segment) => segment.split("-").map(Number))) {
      if (!(since <= reached && index > reached))
        throw new Error(`${since}-${index} doesn't follow ${reached}`);
      reached = index;
    }
    return reached;
  }
}
