import { crc32c } from "@quorate/base";
import { DecodeError, decodeMessage, unsignedId } from "@quorate/protocol";
import { etcdlog } from "../../gen/log";
import { CorruptLogError } from "../file/errors";
import { toEntryId, type EtcdEntryId } from "./raft-messages";

/**
 * The content of an etcd snapshot file, `TERM-INDEX.snap`. The file holds the membership and the etcd v2 keys
 * as of one log index. The v3 keys are in the bbolt database.
 */
export interface EtcdSnapshotFile {
  /** The term and index of the last entry that the snapshot covers. */
  readonly at: EtcdEntryId;
  /** The etcd v2 store as JSON text. Empty in versions of etcd that have no v2 store. */
  readonly store: Uint8Array;
  /** The learners in Raft's configuration. */
  readonly learners: readonly bigint[];
}

/**
 * Decodes a `.snap` file, and verifies its checksum.
 *
 * @param name The file's name, for error messages.
 * @throws {CorruptLogError}
 */
export function decodeSnapshotFile(name: string, file: Uint8Array): EtcdSnapshotFile {
  try {
    const { checksum, data } = decodeMessage("SnapshotFile", etcdlog.SnapshotFile, file);
    if (data.length === 0 || crc32c(data) !== checksum)
      throw new CorruptLogError(name, "its checksum is wrong");
    const { store, position } = decodeMessage("Snapshot", etcdlog.Snapshot, data);
    const learners = (position?.configuration?.learners ?? []).map((id) => unsignedId(id));
    return { at: toEntryId(position ?? {}), store, learners };
  } catch (error) {
    if (error instanceof DecodeError) throw new CorruptLogError(name, "it is malformed");
    throw error;
  }
}
