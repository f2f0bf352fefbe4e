import { randomBytes } from "node:crypto";
import {
  BACKUP_FORMAT,
  backupId,
  BackupRepository,
  mergeBackups,
  type BackupEnd,
  type BackupHead,
  type BackupRecord,
  type BlobStore,
  type Manifest,
} from "@quorate/backup";
import { utf8 } from "@quorate/base";
import { firstEventRow, NO_LEASE, type Revision } from "@quorate/mvcc";
import type { MemberId } from "@quorate/raft";
import {
  CLUSTER_VERSION_MAX,
  FULL_BACKUP_COLUMNS,
  StateMachine,
  type Command,
  type MembershipChange,
  type StateColumn,
} from "@quorate/state-machine";
import type { KeyValueStore } from "@quorate/storage";
import { encodeSnapshotRows } from "@quorate/wire";

import { ChunkReader, type ChunkReaderOptions } from "../../services/raft-node/src/snapshots/chunk-reader";

const CLUSTER = { cluster: "day", clusterId: 1n, memberId: 1n as MemberId };
const CHUNK_BYTES = 448 * 1024;
/** Kubernetes compacts every five minutes. */
const COMPACTION_PIECES = 300;
const FILLED_AT_ONCE = 100;
/** A prime, so that successive updates go to keys that are far apart. */
const KEY_STEP = 7919;

/**
 * Holds the pieces that are not in the store, and merges them from memory. A day of requests would take an
 * hour.
 */
class PiecesInMemory extends BackupRepository {
  readonly held = new Map<string, { readonly manifest: Manifest; readonly chunks: readonly Uint8Array[] }>();

  override async find({ id }: BackupRecord): Promise<Manifest> {
    return this.held.get(id)!.manifest;
  }

  override async *read(backup: BackupRecord): AsyncGenerator<Uint8Array> {
    yield* this.held.get(backup.id)?.chunks ?? super.read(backup);
  }
}

/** Writes a continuous backup as the agent does, without waiting for the seconds to pass. */
export class DayOfPieces {
  readonly repository: PiecesInMemory;
  readonly #machine: StateMachine;
  #time = Date.now() - 25 * 3_600_000;
  #end = { revision: 0, index: 0 };
  #updates = 0;

  constructor(
    private readonly options: {
      readonly keys: number;
      readonly valueBytes: number;
      readonly putsOfPiece: number;
    },
    private readonly state: KeyValueStore<StateColumn>,
    store: BlobStore,
  ) {
    this.repository = new PiecesInMemory({ cluster: CLUSTER.cluster, key: undefined }, { store });
    this.#machine = new StateMachine({}, { view: state });
  }

  /** Fills the state, and stores its full backup. */
  async begin(): Promise<Manifest> {
    const { clusterId, memberId: id } = CLUSTER;
    const member = { id, name: "m1", peerUrls: [], clientUrls: [], clusterVersionMax: CLUSTER_VERSION_MAX };
    const change = (change: MembershipChange): void =>
      this.#apply([{ kind: "membership", request: { changeId: 0n, change } }]);
    change({ kind: "found", clusterId, members: [member] });
    change({ kind: "raise-version", version: CLUSTER_VERSION_MAX });
    for (let at = 0; at < this.options.keys; at += FILLED_AT_ONCE)
      this.#apply(Array.from({ length: FILLED_AT_ONCE }, (_, more) => this.#put(at + more)));
    this.#compact();
    const head = this.#head("full");
    const rows = { count: 0, bytes: 0 };
    return await this.repository.write(head, this.#chunks({ columns: FULL_BACKUP_COLUMNS }, rows), () =>
      this.#ended(rows),
    );
  }

  /** Stores the changes of so many seconds as one backup. */
  async add(seconds: number): Promise<Manifest> {
    const { repository } = this;
    for (let second = 0; second < seconds; second += 1) await this.#piece();
    const pieces = [...repository.held.values()];
    const [{ manifest, chunks }] = pieces as [(typeof pieces)[number]];
    const parts = pieces.map((piece) => piece.manifest) as Parameters<typeof mergeBackups>[1];
    if (seconds === 1) repository.held.clear();
    const stored = await (seconds === 1
      ? repository.write(
          manifest,
          (async function* () {
            yield* chunks;
          })(),
          () => manifest,
        )
      : mergeBackups(repository, parts, drawName()));
    repository.held.clear();
    return stored;
  }

  async #piece(): Promise<void> {
    const { keys, putsOfPiece } = this.options;
    this.#time += 1000;
    if (this.#updates % (COMPACTION_PIECES * putsOfPiece) === 0) this.#compact();
    this.#apply(Array.from({ length: putsOfPiece }, () => this.#put((this.#updates++ * KEY_STEP) % keys)));
    const head = this.#head("incremental");
    const from = { event: firstEventRow(this.state, (this.#end.revision + 1) as Revision) };
    const rows = { count: 0, bytes: 0 };
    const chunks: Uint8Array[] = [];
    for await (const chunk of this.#chunks({ columns: ["meta", "event"], from }, rows)) chunks.push(chunk);
    const manifest = {
      ...head,
      ...this.#ended(rows),
      formatVersion: BACKUP_FORMAT,
      data: { bytes: 0, sha256: "" },
      encryption: undefined,
    };
    this.repository.held.set(head.id, { manifest, chunks });
  }

  #head(kind: BackupHead["kind"]): BackupHead {
    const { revision, index } = this.#end;
    return {
      ...{ ...CLUSTER, kind, version: "0.0.0", parent: undefined },
      id: backupId(kind, this.#time, this.#machine.position.revision, drawName()),
      createdAt: this.#time,
      members: [{ id: CLUSTER.memberId, name: "m1", learner: false }],
      stream: { id: "00000000000000aa", sinceIndex: index, pieces: 1 },
      sinceRevision: revision,
    };
  }

  #ended({ count: rows, bytes: rowBytes }: { readonly count: number; readonly bytes: number }): BackupEnd {
    const { revision, compactRevision, index, term } = (this.#end = this.#machine.position);
    return {
      revision,
      compactRevision,
      appliedIndex: index,
      appliedTerm: term,
      rows,
      rowBytes,
      keys: 0,
      hashKv: undefined,
      marks: [],
    };
  }

  async *#chunks(
    wanted: Omit<ChunkReaderOptions, "chunkBytesMax">,
    total: { count: number; bytes: number },
  ): AsyncGenerator<Uint8Array> {
    let loading = Promise.withResolvers<void>();
    using rows = new ChunkReader(
      { ...wanted, chunkBytesMax: CHUNK_BYTES },
      { store: this.state, loaded: () => loading.resolve() },
    );
    while (rows.total === undefined) {
      loading = Promise.withResolvers();
      const sections = rows.next();
      if (sections === undefined) await loading.promise;
      else yield encodeSnapshotRows(sections);
    }
    Object.assign(total, { count: rows.total.rows, bytes: rows.total.bytes });
  }

  #compact(): void {
    this.#apply([
      { kind: "compact", request: { revision: this.#machine.position.revision, physical: false } },
    ]);
    for (let isMore = true; isMore;) {
      const batch = this.state.batch();
      isMore = this.#machine.compactStep(batch, 4000);
      batch.write({ sync: false });
    }
  }

  /** Seven tenths of a value compress well. */
  #put(key: number): Command {
    const value = Buffer.alloc(this.options.valueBytes, '"f:name":{},');
    randomBytes(Math.floor(0.3 * value.length)).copy(value);
    const request = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
    return {
      kind: "put",
      request: { ...request, key: utf8(`/registry/pods/ns-${key % 200}/pod-${key}`), value },
    };
  }

  #apply(commands: readonly Command[]): void {
    const batch = this.state.batch();
    this.#machine.apply([{ index: this.#machine.position.index + 1, term: 1, commands }], batch);
    batch.write({ sync: false });
  }
}

function drawName(): string {
  return randomBytes(4).toString("hex");
}
