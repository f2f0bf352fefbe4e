import { hexId, parseHexId, textOf } from "@quorate/base";
import {
  decodeMemberAttributes,
  type DatabaseReader,
  EtcdBucket,
  type EtcdConfigurationChange,
  type LoggedEntry,
} from "@quorate/etcd-data";

export interface EtcdMember {
  readonly id: bigint;
  /** Empty: the member was added and never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** A node in the store of etcd 2, as a snapshot file has it. */
interface StoredNode {
  readonly Path: string;
  readonly Value: string;
  readonly Children: Readonly<Record<string, StoredNode>> | null;
}

/** The attributes in JSON. Each part is stored under its own key, or all are in one value. */
interface Attributes {
  readonly name?: string;
  readonly peerURLs?: readonly string[] | null;
  readonly clientURLs?: readonly string[] | null;
  readonly isLearner?: boolean;
  readonly isPromote?: boolean;
}

const MEMBER_ATTRIBUTES = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/;
/** Keys of clients of etcd 2. */
const CLIENT_KEYS = "/1/";

/**
 * The members of an etcd cluster, and the keys that its clients have stored with the API of etcd 2. Both are in the snapshot file, and
 * log entries change them.
 */
export class EtcdMembers {
  readonly #members = new Map<bigint, EtcdMember>();
  readonly #removed = new Set<bigint>();
  readonly #clientKeys = new Set<string>();

  /** In the order of their ids. */
  get all(): readonly EtcdMember[] {
    return [...this.#members.values()].sort((one, other) => (one.id < other.id ? -1 : 1));
  }

  /** Ids that must never be used again. */
  get removed(): readonly bigint[] {
    return [...this.#removed].sort((one, other) => (one < other ? -1 : 1));
  }

  get voters(): readonly bigint[] {
    return this.all.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  }

  /** Keys of the API of etcd 2. */
  get clientKeys(): readonly string[] {
    return [...this.#clientKeys];
  }

  /** @param store The contents of a snapshot file. */
  loadStore(store: Uint8Array): void {
    if (store.length === 0) return;
    const { Root: root } = JSON.parse(textOf(store)) as { readonly Root: StoredNode };
    const members = childOf(childOf(root, "0"), "members")?.Children ?? {};
    for (const [id, node] of Object.entries(members)) {
      const raft = attributesIn(childOf(node, "raftAttributes")?.Value);
      const published = attributesIn(childOf(node, "attributes")?.Value);
      this.#set(parseHexId(id), { ...raft, ...published });
    }
    const removed = childOf(childOf(root, "0"), "removed_members")?.Children ?? {};
    for (const id of Object.keys(removed)) this.#removed.add(parseHexId(id));
    for (const path of leavesOf(childOf(root, "1"))) this.#clientKeys.add(path);
  }

  /** For versions of etcd that have the members only in the database. */
  loadDatabase(database: DatabaseReader): void {
    for (const { key, value } of database.rowsOf(EtcdBucket.MEMBERS))
      this.#set(parseHexId(textOf(key)), attributesIn(textOf(value)));
    for (const { key } of database.rowsOf(EtcdBucket.MEMBERS_REMOVED))
      this.#removed.add(parseHexId(textOf(key)));
  }

  /** @returns Whether the entry changes who is a member or has a vote. */
  apply({ content }: LoggedEntry): boolean {
    if (content.kind === "configuration") return this.#change(content.change);
    if (content.kind === "attributes") {
      const { memberId, name, clientUrls } = decodeMemberAttributes(content.data);
      this.#publish(memberId, { name, clientURLs: clientUrls });
    }
    if (content.kind === "other" && content.request.kind === "v2") {
      const { method, path, value } = content.request;
      const memberId = MEMBER_ATTRIBUTES.exec(path)?.[1];
      if (memberId !== undefined) this.#publish(parseHexId(memberId), attributesIn(value));
      else if (path.startsWith(CLIENT_KEYS)) this.#changeClientKey(method, path);
    }
    return false;
  }

  /** etcd ignores changes that don't fit, such as the second removal of a member. */
  #change({ kind, memberId, context }: EtcdConfigurationChange): boolean {
    if (this.#removed.has(memberId)) return false;
    const known = this.#members.get(memberId);
    const given = context.length === 0 ? {} : attributesIn(textOf(context));
    switch (kind) {
      case "add-voter":
      case "add-learner": {
        const isPromotion = given.isPromote === true;
        if (isPromotion !== (known !== undefined)) return false;
        if (isPromotion) this.#members.set(memberId, { ...known!, isLearner: false });
        else if (this.#isPeerUrlUsed(given)) return false;
        else this.#set(memberId, { ...given, isLearner: kind === "add-learner" });
        return true;
      }
      case "remove":
        if (known === undefined) return false;
        this.#members.delete(memberId);
        this.#removed.add(memberId);
        return true;
      case "update":
        if (known !== undefined) this.#members.set(memberId, { ...known, peerUrls: given.peerURLs ?? [] });
        return false;
    }
  }

  #isPeerUrlUsed({ peerURLs }: Attributes): boolean {
    return this.all.some(({ peerUrls }) => peerUrls.some((url) => peerURLs?.includes(url)));
  }

  #publish(memberId: bigint, { name = "", clientURLs }: Attributes): void {
    const known = this.#members.get(memberId);
    if (known !== undefined) this.#members.set(memberId, { ...known, name, clientUrls: clientURLs ?? [] });
  }

  /** Only whether there are keys counts, so keys that expire stay. */
  #changeClientKey(method: string, path: string): void {
    if (method === "PUT" || method === "POST") this.#clientKeys.add(path);
    if (method !== "DELETE") return;
    for (const key of this.#clientKeys)
      if (key === path || key.startsWith(`${path}/`)) this.#clientKeys.delete(key);
  }

  #set(id: bigint, { name = "", peerURLs, clientURLs, isLearner = false }: Attributes): void {
    this.#members.set(id, { id, name, peerUrls: peerURLs ?? [], clientUrls: clientURLs ?? [], isLearner });
  }
}

/** The name of a member for texts. */
export function nameOf({ id, name }: Pick<EtcdMember, "id" | "name">): string {
  return name === "" ? hexId(id) : name;
}

function attributesIn(text: string | undefined): Attributes {
  return text === undefined || text === "" ? {} : (JSON.parse(text) as Attributes);
}

function childOf(node: StoredNode | undefined, name: string): StoredNode | undefined {
  return node?.Children?.[name];
}

function leavesOf(node: StoredNode | undefined): string[] {
  if (node === undefined) return [];
  return node.Children === null ? [node.Path] : Object.values(node.Children).flatMap(leavesOf);
}
