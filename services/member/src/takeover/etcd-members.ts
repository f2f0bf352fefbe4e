import { hexId, parseHexId, decodeUtf8 } from "@quorate/base";
import {
  decodeMemberAttributes,
  type DatabaseReader,
  EtcdBucket,
  type EtcdConfigurationChange,
  type LoggedEntry,
  type EtcdSnapshotFile,
} from "@quorate/etcd-data";
import { V2Store, type StoredNode } from "./v2-store";

export interface EtcdMember {
  readonly id: bigint;
  /** Empty: the member was added and never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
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
/** Raft's configuration in the database is JSON, with ids that are too large for `JSON.parse`. */
const CONFIGURATION_KEY = "confState";
const LEARNERS = /"learners":\[([\d,]+)\]/;

/**
 * The members of an etcd cluster, and the keys that its clients have stored with the API of etcd 2. Both are
 * in the snapshot file, and log entries change them.
 */
export class EtcdMembers {
  readonly #members = new Map<bigint, EtcdMember>();
  readonly #removed = new Set<bigint>();
  readonly #v2 = new V2Store();

  /** In the order of their ids. */
  get all(): readonly EtcdMember[] {
    return [...this.#members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Ids that must never be used again. */
  get removed(): readonly bigint[] {
    return [...this.#removed].sort((a, b) => (a < b ? -1 : 1));
  }

  get voters(): readonly bigint[] {
    return this.all.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  }

  /** The keys of the API of etcd 2 that have not expired at `now`, in milliseconds since 1970. */
  clientKeys(now: number): readonly string[] {
    return this.#v2.clientKeys(now);
  }

  loadSnapshot({ store, learners }: Pick<EtcdSnapshotFile, "store" | "learners">): void {
    if (store.length === 0) return;
    const { Root: root, CurrentIndex: index = 0 } = JSON.parse(decodeUtf8(store)) as {
      readonly Root: StoredNode;
      readonly CurrentIndex?: number;
    };
    const members = childOf(childOf(root, "0"), "members")?.Children ?? {};
    for (const [id, node] of Object.entries(members)) {
      const raft = parseAttributes(childOf(node, "raftAttributes")?.Value);
      const published = parseAttributes(childOf(node, "attributes")?.Value);
      this.#set(parseHexId(id), { ...raft, ...published });
    }
    const removed = childOf(childOf(root, "0"), "removed_members")?.Children ?? {};
    for (const id of Object.keys(removed)) this.#removed.add(parseHexId(id));
    this.#v2.load(root, index);
    this.#setLearners(learners);
  }

  /** For versions of etcd that have the members only in the database. */
  loadDatabase(database: DatabaseReader): void {
    for (const { key, value } of database.readAllRows(EtcdBucket.MEMBERS))
      this.#set(parseHexId(decodeUtf8(key)), parseAttributes(decodeUtf8(value)));
    for (const { key } of database.readAllRows(EtcdBucket.MEMBERS_REMOVED))
      this.#removed.add(parseHexId(decodeUtf8(key)));
    const row = database
      .readAllRows(EtcdBucket.META)
      .find(({ key }) => decodeUtf8(key) === CONFIGURATION_KEY);
    if (row !== undefined)
      this.#setLearners(LEARNERS.exec(decodeUtf8(row.value))?.[1]!.split(",").map(BigInt) ?? []);
  }

  /**
   * Raft's configuration decides. Before 3.5.31 and 3.6.12, `member update` makes a learner a voter in etcd's
   * list of members.
   */
  #setLearners(learners: readonly bigint[]): void {
    for (const [id, member] of this.#members)
      this.#members.set(id, { ...member, isLearner: learners.includes(id) });
  }

  /** @returns Whether the entry changes who is a member or has a vote. */
  apply({ content }: LoggedEntry): boolean {
    if (content.kind === "configuration") return this.#change(content.change);
    if (content.kind === "attributes") {
      const { memberId, name, clientUrls } = decodeMemberAttributes(content.data);
      this.#publish(memberId, { name, clientURLs: clientUrls });
    }
    if (content.kind === "other" && content.request.kind === "v2") {
      const { path, value } = content.request;
      const memberId = MEMBER_ATTRIBUTES.exec(path)?.[1];
      if (memberId !== undefined) this.#publish(parseHexId(memberId), parseAttributes(value));
      this.#v2.apply(content.request);
    }
    return false;
  }

  /** etcd ignores changes that don't fit, such as the second removal of a member. */
  #change({ kind, memberId, context }: EtcdConfigurationChange): boolean {
    if (this.#removed.has(memberId)) return false;
    const member = this.#members.get(memberId);
    const attributes = context.length === 0 ? {} : parseAttributes(decodeUtf8(context));
    switch (kind) {
      case "add-voter":
      case "add-learner": {
        const isPromotion = attributes.isPromote === true;
        if (isPromotion !== (member !== undefined)) return false;
        if (isPromotion) this.#members.set(memberId, { ...member!, isLearner: false });
        else if (this.#isPeerUrlUsed(attributes)) return false;
        else this.#set(memberId, { ...attributes, isLearner: kind === "add-learner" });
        this.#v2.count(1);
        return true;
      }
      case "remove":
        if (member === undefined) return false;
        this.#members.delete(memberId);
        this.#removed.add(memberId);
        this.#v2.count(2);
        return true;
      case "update":
        if (member === undefined) return false;
        this.#members.set(memberId, { ...member, peerUrls: attributes.peerURLs ?? [] });
        this.#v2.count(1);
        return false;
    }
  }

  #isPeerUrlUsed({ peerURLs }: Attributes): boolean {
    return this.all.some(({ peerUrls }) => peerUrls.some((url) => peerURLs?.includes(url)));
  }

  #publish(memberId: bigint, { name = "", clientURLs }: Attributes): void {
    const member = this.#members.get(memberId);
    if (member !== undefined) this.#members.set(memberId, { ...member, name, clientUrls: clientURLs ?? [] });
  }

  #set(id: bigint, { name = "", peerURLs, clientURLs, isLearner = false }: Attributes): void {
    this.#members.set(id, { id, name, peerUrls: peerURLs ?? [], clientUrls: clientURLs ?? [], isLearner });
  }
}

/** The name of a member for texts. */
export function displayName({ id, name }: Pick<EtcdMember, "id" | "name">): string {
  return name === "" ? hexId(id) : name;
}

function parseAttributes(text: string | undefined): Attributes {
  return text === undefined || text === "" ? {} : (JSON.parse(text) as Attributes);
}

function childOf(node: StoredNode | undefined, name: string): StoredNode | undefined {
  return node?.Children?.[name];
}
