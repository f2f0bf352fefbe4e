import type { V2Request } from "@quorate/etcd-data";

/** A node in the store of etcd 2, as a snapshot file has it. */
export interface StoredNode {
  readonly Path: string;
  readonly Value: string;
  readonly ModifiedIndex?: number;
  readonly ExpireTime?: string;
  readonly Children: Readonly<Record<string, StoredNode>> | null;
}

interface Node {
  value: string;
  modifiedIndex: number;
  /** In milliseconds since 1970. */
  expiresAt: number;
  /** Only a directory has them. */
  readonly children: Map<string, Node> | undefined;
}

/** The keys of clients are in this directory. etcd keeps the members and the users of etcd 2 beside it. */
const CLIENT_KEYS = "1";
/** etcd names a key that is posted into a directory by the store's index, with this many digits. */
const POSTED_DIGITS = 20;

/**
 * The store of etcd 2. The log also has the requests that failed, so only applying them by etcd's rules tells
 * which keys exist (etcd: server/etcdserver/api/v2store).
 */
export class V2Store {
  #root = directory();
  /** Counts the changes. Conditions and posted keys refer to it. */
  #index = 0;
  #nextExpiry = Infinity;

  load(root: StoredNode, index: number): void {
    this.#root = fromStoredNode(root);
    this.#index = index;
    this.#nextExpiry = 0;
  }

  /** Counts changes that etcd makes without a request, when its members change. */
  count(changes: number): void {
    this.#index += changes;
  }

  /** The paths of the clients' keys that have not expired at `now`, in milliseconds since 1970. */
  clientKeys(now: number): string[] {
    const pathsIn = (path: string, node: Node | undefined): string[] => {
      if (node === undefined || node.expiresAt <= now) return [];
      if (node.children === undefined) return [path];
      return [...node.children].flatMap(([name, child]) => pathsIn(`${path}/${name}`, child));
    };
    return pathsIn("", this.#root.children!.get(CLIENT_KEYS)).sort();
  }

  apply(request: V2Request): void {
    const { method, path } = request;
    if (method === "SYNC") return this.#expire(request.time);
    const names = path.split("/").filter((name) => name !== "");
    if (method === "POST") names.push(`${this.#index + 1}`.padStart(POSTED_DIGITS, "0"));
    // The directories at the top are read-only.
    if (names.length < 2) return;
    const isDone =
      method === "DELETE"
        ? this.#delete(names, request)
        : (method === "PUT" || method === "POST") && this.#put(names, request);
    if (isDone) this.#index++;
  }

  #put(names: readonly string[], request: V2Request): boolean {
    const { prevExists, isRefresh, isDirectory, expiresAt = Infinity } = request;
    const existing = this.#find(names);
    const value = isRefresh && existing !== undefined ? existing.value : request.value;
    const written = { value, modifiedIndex: this.#index + 1, expiresAt };
    this.#nextExpiry = Math.min(this.#nextExpiry, expiresAt);
    if (prevExists === true || (prevExists === undefined && hasCondition(request))) {
      if (existing === undefined || !meetsCondition(existing, request)) return false;
      if (existing.children !== undefined && request.value !== "") return false;
      Object.assign(existing, written);
      return true;
    }
    const isRefused =
      existing === undefined
        ? isRefresh && prevExists === undefined
        : prevExists === false || existing.children !== undefined;
    if (isRefused) return false;
    let parent = this.#root.children;
    for (const name of names.slice(0, -1)) {
      if (parent?.has(name) === false) parent.set(name, directory());
      parent = parent?.get(name)!.children;
    }
    parent?.set(names.at(-1)!, { ...written, children: isDirectory ? new Map() : undefined });
    return parent !== undefined;
  }

  #delete(names: readonly string[], request: V2Request): boolean {
    const existing = this.#find(names);
    if (existing === undefined || !meetsCondition(existing, request)) return false;
    const { isRecursive, isDirectory } = request;
    if (existing.children !== undefined && !isRecursive && (!isDirectory || existing.children.size > 0))
      return false;
    return this.#find(names.slice(0, -1))!.children!.delete(names.at(-1)!);
  }

  /** A leader sends its time twice a second, so the store is searched only when a key is due. */
  #expire(time: number): void {
    if (time < this.#nextExpiry) return;
    this.#nextExpiry = Infinity;
    const expireIn = ({ children }: Node, parentExpiresAt: number): void => {
      for (const [name, child] of children ?? []) {
        expireIn(child, Math.min(parentExpiresAt, child.expiresAt));
        if (child.expiresAt > time) this.#nextExpiry = Math.min(this.#nextExpiry, child.expiresAt);
        else if (child.expiresAt < parentExpiresAt && children!.delete(name)) this.#index++;
      }
    };
    expireIn(this.#root, Infinity);
  }

  #find(names: readonly string[]): Node | undefined {
    return names.reduce<Node | undefined>((node, name) => node?.children?.get(name), this.#root);
  }
}

function hasCondition({ prevValue, prevIndex }: V2Request): boolean {
  return prevValue !== "" || prevIndex !== 0;
}

function meetsCondition({ value, modifiedIndex, children }: Node, request: V2Request): boolean {
  if (!hasCondition(request)) return true;
  const { prevValue, prevIndex } = request;
  return children === undefined && ["", value].includes(prevValue) && [0, modifiedIndex].includes(prevIndex);
}

function directory(): Node {
  return { value: "", modifiedIndex: 0, expiresAt: Infinity, children: new Map() };
}

function fromStoredNode({
  Value: value,
  ModifiedIndex: modifiedIndex = 0,
  ExpireTime = "",
  Children,
}: StoredNode): Node {
  // A node that never expires has the year 1.
  const time = Date.parse(ExpireTime);
  const children =
    Children && new Map(Object.entries(Children).map(([name, child]) => [name, fromStoredNode(child)]));
  return { value, modifiedIndex, expiresAt: time > 0 ? time : Infinity, children: children ?? undefined };
}
