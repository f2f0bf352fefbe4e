import { crc32c } from "@quorate/base";
import { DamagedLogError } from "../file/errors";
import { MalformedMessageError, ProtoReader } from "./proto-reader";
import type { EtcdEntryId } from "./raft-messages";

/** A file `TERM-INDEX.snap` of etcd. It holds the members and the keys of etcd 2 at an index. All other keys are in the database. */
export interface EtcdSnapshotFile {
  readonly at: EtcdEntryId;
  /** JSON text. Empty in versions of etcd without the store of etcd 2. */
  readonly store: Uint8Array;
}

/** @param name For errors. @throws {DamagedLogError} */
export function decodeSnapshotFile(name: string, file: Uint8Array): EtcdSnapshotFile {
  try {
    const envelope = new ProtoReader(file);
    let [checksum, content] = [0, file.subarray(0, 0)];
    while (envelope.next()) {
      if (envelope.field === 1) checksum = envelope.number();
      else if (envelope.field === 2) content = envelope.view();
    }
    if (content.length === 0 || crc32c(content) !== checksum)
      throw new DamagedLogError(name, "its checksum is wrong");
    const snapshot = new ProtoReader(content);
    let [store, at] = [file.subarray(0, 0), { term: 0, index: 0 }];
    while (snapshot.next()) {
      if (snapshot.field === 1) store = snapshot.view();
      else if (snapshot.field === 2) at = decodeSnapshotMetadata(snapshot.view());
    }
    return { at, store };
  } catch (error) {
    if (error instanceof MalformedMessageError) throw new DamagedLogError(name, "it is malformed");
    throw error;
  }
}

function decodeSnapshotMetadata(bytes: Uint8Array): EtcdEntryId {
  const reader = new ProtoReader(bytes);
  let [index, term] = [0, 0];
  while (reader.next()) {
    if (reader.field === 2) index = reader.number();
    else if (reader.field === 3) term = reader.number();
  }
  return { term, index };
}
