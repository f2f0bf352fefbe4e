import { hexId, utf8, writeUint64 } from "@quorate/base";
import type { Row } from "../bbolt/database-reader";

interface StoredMember {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls?: readonly string[];
}

/** Returns the rows of the bucket `members`, in the order of their keys. */
export function memberRows(members: readonly StoredMember[]): Row[] {
  return members
    .toSorted((a, b) => (hexId(a.id) < hexId(b.id) ? -1 : 1))
    .map((member) => ({ key: utf8(hexId(member.id)), value: utf8(encodeMemberJson(member)) }));
}

/**
 * Encodes a member as JSON, as etcd does. The id is formatted without `JSON.stringify`, since a JavaScript
 * number can't hold 64 bits.
 */
export function encodeMemberJson({ id, name, peerUrls, clientUrls }: StoredMember): string {
  const otherFields = JSON.stringify({ peerURLs: peerUrls, name, clientURLs: clientUrls });
  return `{"id":${BigInt.asUintN(64, id)},${otherFields.slice(1)}`;
}

/** Encodes Raft's configuration for the bucket `meta`. */
export function encodeConfState(voters: readonly bigint[]): Uint8Array {
  return utf8(`{"voters":[${voters.map((id) => BigInt.asUintN(64, id)).join(",")}],"auto_leave":false}`);
}

export function encodeUint64BigEndian(value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  writeUint64(bytes, 0, value);
  return bytes;
}
