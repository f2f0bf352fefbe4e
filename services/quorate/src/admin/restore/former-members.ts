import { decodeUtf8 } from "@quorate/base";
import { hasVote, roleIn } from "@quorate/quorum";
import { loadPosition } from "@quorate/restore";
import { decodeSnapshotRows } from "@quorate/wire";
import { CommandError } from "../../terminal/command-error";

/** The cluster's member list, as the row `membership` of a backup stores it in JSON. */
interface MembershipRow {
  readonly members: readonly {
    readonly id: string;
    readonly name: string;
    readonly peerUrls: readonly string[];
    readonly clientUrls: readonly string[];
  }[];
  /** The ids of the members that are learners. */
  readonly learners: readonly string[];
}

/**
 * Reads who the voters were when a backup was made.
 *
 * @param chunks The contents of the backup. Only their beginning is read, because the member list is in the
 *   first column family, `meta`.
 * @returns The voters in the form of `--initial-cluster`: `NAME=PEER_URL,…`.
 * @throws {CommandError} The backup doesn't have the voters' peer URLs.
 */
export async function readFormerVoters(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const membership = await readBackupMembership(chunks);
  const voters = membership?.members.filter(({ id }) => hasVote({ role: roleIn(membership, id) })) ?? [];
  const allVotersHavePeerUrls = voters.every(
    ({ name, peerUrls }) => name !== "" && /^https?:/.test(peerUrls[0] ?? ""),
  );
  if (voters.length > 0 && allVotersHavePeerUrls)
    return voters.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join();
  throw new CommandError(
    "The backup doesn't have the peer URLs of all members, since it is not of `quorate member` processes. Give --initial-cluster in place of --same-members.",
  );
}

export async function readBackupMembership(
  chunks: AsyncIterable<Uint8Array>,
): Promise<MembershipRow | undefined> {
  const row = await readMetaRow(chunks, "membership");
  return row && (JSON.parse(decodeUtf8(row)) as MembershipRow);
}

/** Reads the Raft term of the last applied log entry in a backup. */
export async function readBackupTerm(chunks: AsyncIterable<Uint8Array>): Promise<number> {
  const row = await readMetaRow(chunks, "applied");
  return loadPosition({ get: () => row }).term;
}

async function readMetaRow(
  chunks: AsyncIterable<Uint8Array>,
  rowKey: string,
): Promise<Uint8Array | undefined> {
  for await (const chunk of chunks) {
    for (const { column, keys, values } of decodeSnapshotRows(chunk)) {
      if (column !== "meta") return undefined;
      const index = keys.findIndex((key) => decodeUtf8(key) === rowKey);
      if (index >= 0) return values[index];
    }
  }
  return undefined;
}
