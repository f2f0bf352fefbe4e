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
  /** The member's name. Empty if the member was added but has never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/**
 * A member's attributes, as etcd stores them in JSON. The snapshot file splits them over two keys, and the
 * database has them all in one value.
 */
interface MemberAttributesJson {
  readonly name?: string;
  readonly peerURLs?: readonly string[] | null;
  readonly clientURLs?: readonly string[] | null;
  readonly isLearner?: boolean;
  /** True if the membership change promotes a learner, instead of adding a new member. */
  readonly isPromote?: boolean;
}

/** Matches the v2 key under which a member publishes its name and client URLs. Captures the member id. */
const MEMBER_ATTRIBUTES_PATH = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/;
/**
 * The key under which etcd's database stores the Raft configuration. The value is JSON, but its ids are too
 * large for `JSON.parse`, so a regular expression extracts the learners.
 */
const RAFT_CONFIGURATION_KEY = "confState";
const LEARNER_IDS_PATTERN = /"learners":\[([\d,]+)\]/;

/**
 * The members of an etcd cluster, and the keys that clients have stored with etcd's v2 API. Both are tracked
 * together because both are loaded from the snapshot file and then changed by log entries.
 */
export class EtcdMembers {
  readonly #members = new Map<bigint, EtcdMember>();
  readonly #removedIds = new Set<bigint>();
  readonly #v2Store = new V2Store();

  /** All members, sorted by id. */
  get all(): readonly EtcdMember[] {
    return [...this.#members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** The ids of removed members, which must never be used again. */
  get removed(): readonly bigint[] {
    return [...this.#removedIds].sort((a, b) => (a < b ? -1 : 1));
  }

  get voters(): readonly bigint[] {
    return this.all.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  }

  /**
   * Returns the keys that clients have stored with etcd's v2 API, and that have not expired at `now`
   * (milliseconds since 1970).
   */
  clientKeys(now: number): readonly string[] {
    return this.#v2Store.clientKeys(now);
  }

  loadSnapshot({ store, learners }: Pick<EtcdSnapshotFile, "store" | "learners">): void {
    if (store.length === 0) return;
    const { Root: root, CurrentIndex: v2StoreIndex = 0 } = JSON.parse(decodeUtf8(store)) as {
      readonly Root: StoredNode;
      readonly CurrentIndex?: number;
    };
    const memberNodesById = childOf(childOf(root, "0"), "members")?.Children ?? {};
    for (const [id, node] of Object.entries(memberNodesById)) {
      const raftAttributes = parseAttributes(childOf(node, "raftAttributes")?.Value);
      const publishedAttributes = parseAttributes(childOf(node, "attributes")?.Value);
      this.#setMember(parseHexId(id), { ...raftAttributes, ...publishedAttributes });
    }
    const removedMemberNodesById = childOf(childOf(root, "0"), "removed_members")?.Children ?? {};
    for (const id of Object.keys(removedMemberNodesById)) this.#removedIds.add(parseHexId(id));
    this.#v2Store.load(root, v2StoreIndex);
    this.#setLearners(learners);
  }

  /**
   * Loads the members from etcd's database. This is for etcd versions that don't write them to the snapshot
   * file.
   */
  loadDatabase(database: DatabaseReader): void {
    for (const { key, value } of database.readAllRows(EtcdBucket.MEMBERS))
      this.#setMember(parseHexId(decodeUtf8(key)), parseAttributes(decodeUtf8(value)));
    for (const { key } of database.readAllRows(EtcdBucket.MEMBERS_REMOVED))
      this.#removedIds.add(parseHexId(decodeUtf8(key)));
    const raftConfigurationRow = database
      .readAllRows(EtcdBucket.META)
      .find(({ key }) => decodeUtf8(key) === RAFT_CONFIGURATION_KEY);
    if (raftConfigurationRow !== undefined)
      this.#setLearners(
        LEARNER_IDS_PATTERN.exec(decodeUtf8(raftConfigurationRow.value))?.[1]!.split(",").map(BigInt) ?? [],
      );
  }

  /**
   * Sets which members are learners, from the Raft configuration. etcd's member list can't be trusted for
   * that: before 3.5.31 and 3.6.12, `member update` wrongly marks a learner as a voter in that list.
   */
  #setLearners(learners: readonly bigint[]): void {
    for (const [id, member] of this.#members)
      this.#members.set(id, { ...member, isLearner: learners.includes(id) });
  }

  /**
   * Applies a log entry to the member list and the v2 keys.
   *
   * @returns Whether the entry adds, removes or promotes a member.
   */
  apply({ content }: LoggedEntry): boolean {
    if (content.kind === "configuration") return this.#applyMembershipChange(content.change);
    if (content.kind === "attributes") {
      const { memberId, name, clientUrls } = decodeMemberAttributes(content.data);
      this.#setPublishedAttributes(memberId, { name, clientURLs: clientUrls });
    }
    if (content.kind === "other" && content.request.kind === "v2") {
      const { path, value } = content.request;
      const memberId = MEMBER_ATTRIBUTES_PATH.exec(path)?.[1];
      if (memberId !== undefined) this.#setPublishedAttributes(parseHexId(memberId), parseAttributes(value));
      this.#v2Store.apply(content.request);
    }
    return false;
  }

  /**
   * Applies a membership change, and returns whether it adds, removes or promotes a member. Like etcd, it
   * ignores invalid changes, such as a second removal of the same member.
   */
  #applyMembershipChange({ kind, memberId, context }: EtcdConfigurationChange): boolean {
    if (this.#removedIds.has(memberId)) return false;
    const member = this.#members.get(memberId);
    const attributes = context.length === 0 ? {} : parseAttributes(decodeUtf8(context));
    switch (kind) {
      case "add-voter":
      case "add-learner": {
        const isPromotion = attributes.isPromote === true;
        if (isPromotion !== (member !== undefined)) return false;
        if (isPromotion) this.#members.set(memberId, { ...member!, isLearner: false });
        else if (this.#isPeerUrlUsed(attributes)) return false;
        else this.#setMember(memberId, { ...attributes, isLearner: kind === "add-learner" });
        this.#v2Store.count(1);
        return true;
      }
      case "remove":
        if (member === undefined) return false;
        this.#members.delete(memberId);
        this.#removedIds.add(memberId);
        this.#v2Store.count(2);
        return true;
      case "update":
        if (member === undefined) return false;
        this.#members.set(memberId, { ...member, peerUrls: attributes.peerURLs ?? [] });
        this.#v2Store.count(1);
        return false;
    }
  }

  #isPeerUrlUsed({ peerURLs }: MemberAttributesJson): boolean {
    return this.all.some(({ peerUrls }) => peerUrls.some((url) => peerURLs?.includes(url)));
  }

  #setPublishedAttributes(memberId: bigint, { name = "", clientURLs }: MemberAttributesJson): void {
    const member = this.#members.get(memberId);
    if (member !== undefined) this.#members.set(memberId, { ...member, name, clientUrls: clientURLs ?? [] });
  }

  #setMember(id: bigint, { name = "", peerURLs, clientURLs, isLearner = false }: MemberAttributesJson): void {
    this.#members.set(id, { id, name, peerUrls: peerURLs ?? [], clientUrls: clientURLs ?? [], isLearner });
  }
}

/** Returns the name of a member for messages, or its id if it has no name. */
export function displayName({ id, name }: Pick<EtcdMember, "id" | "name">): string {
  return name === "" ? hexId(id) : name;
}

function parseAttributes(text: string | undefined): MemberAttributesJson {
  return text === undefined || text === "" ? {} : (JSON.parse(text) as MemberAttributesJson);
}

function childOf(node: StoredNode | undefined, name: string): StoredNode | undefined {
  return node?.Children?.[name];
}
