import type { V2Request } from "@quorate/etcd-data";

/** A key or directory of etcd's v2 store, in the JSON form that a snapshot file uses. */
export interface StoredNode {
  readonly Path: string;
  readonly Value: string;
  readonly ModifiedIndex?: number;
  readonly ExpireTime?: string;
  readonly Children: Readonly<Record<string, StoredNode>> | null;
}

interface V2Node {
  value: string;
  modifiedIndex: number;
  /** In milliseconds since 1970. */
  expiresAt: number;
  /** The child nodes of a directory, by name. `undefined` for a key. */
  readonly children: Map<string, V2Node> | undefined;
}

/**
 * The top-level directory of the v2 store that holds the clients' keys. etcd keeps members and v2 users in
 * other top-level directories.
 */
const CLIENT_KEYS_DIRECTORY = "1";
/** A v2 POST creates a key whose name is the store's index, padded with zeros to this many digits. */
const POST_KEY_NAME_DIGITS = 20;

/**
 * A replica of etcd's v2 key store. etcd's log also contains the requests that failed, so the only way to
 * learn which keys exist is to apply each request by etcd's rules (etcd: server/etcdserver/api/v2store).
 */
export class V2Store {
  #root = createDirectoryNode();
  /**
   * The v2 store's index, which rises with each change. `prevIndex` conditions and the names of POSTed keys
   * refer to this index.
   */
  #storeIndex = 0;
  /** No key expires before this time, in milliseconds since 1970. */
  #nextExpiry = Infinity;

  load(root: StoredNode, index: number): void {
    this.#root = fromStoredNode(root);
    this.#storeIndex = index;
    this.#nextExpiry = 0;
  }

  /**
   * Advances the store's index by this number of changes. etcd also changes its v2 store when the membership
   * changes, without a v2 request in the log.
   */
  count(changeCount: number): void {
    this.#storeIndex += changeCount;
  }

  /** The paths of the clients' keys that have not expired at `now`, in milliseconds since 1970. */
  clientKeys(now: number): string[] {
    const listKeyPaths = (path: string, node: V2Node | undefined): string[] => {
      if (node === undefined || node.expiresAt <= now) return [];
      if (node.children === undefined) return [path];
      return [...node.children].flatMap(([name, child]) => listKeyPaths(`${path}/${name}`, child));
    };
    return listKeyPaths("", this.#root.children!.get(CLIENT_KEYS_DIRECTORY)).sort();
  }

  apply(request: V2Request): void {
    const { method, path } = request;
    if (method === "SYNC") return this.#expire(request.time);
    const pathSegments = path.split("/").filter((name) => name !== "");
    if (method === "POST") pathSegments.push(`${this.#storeIndex + 1}`.padStart(POST_KEY_NAME_DIGITS, "0"));
    // The directories at the top are read-only.
    if (pathSegments.length < 2) return;
    const hasSucceeded =
      method === "DELETE"
        ? this.#delete(pathSegments, request)
        : (method === "PUT" || method === "POST") && this.#put(pathSegments, request);
    if (hasSucceeded) this.#storeIndex++;
  }

  #put(pathSegments: readonly string[], request: V2Request): boolean {
    const { prevExists, isRefresh, isDirectory, expiresAt = Infinity } = request;
    const existingNode = this.#find(pathSegments);
    const value = isRefresh && existingNode !== undefined ? existingNode.value : request.value;
    const updatedFields = { value, modifiedIndex: this.#storeIndex + 1, expiresAt };
    this.#nextExpiry = Math.min(this.#nextExpiry, expiresAt);
    if (prevExists === true || (prevExists === undefined && hasCondition(request))) {
      if (existingNode === undefined || !meetsCondition(existingNode, request)) return false;
      if (existingNode.children !== undefined && request.value !== "") return false;
      Object.assign(existingNode, updatedFields);
      return true;
    }
    const isRefused =
      existingNode === undefined
        ? isRefresh && prevExists === undefined
        : prevExists === false || existingNode.children !== undefined;
    if (isRefused) return false;
    let parentChildren = this.#root.children;
    for (const name of pathSegments.slice(0, -1)) {
      if (parentChildren?.has(name) === false) parentChildren.set(name, createDirectoryNode());
      parentChildren = parentChildren?.get(name)!.children;
    }
    parentChildren?.set(pathSegments.at(-1)!, {
      ...updatedFields,
      children: isDirectory ? new Map() : undefined,
    });
    return parentChildren !== undefined;
  }

  #delete(pathSegments: readonly string[], request: V2Request): boolean {
    const existingNode = this.#find(pathSegments);
    if (existingNode === undefined || !meetsCondition(existingNode, request)) return false;
    const { isRecursive, isDirectory } = request;
    if (
      existingNode.children !== undefined &&
      !isRecursive &&
      (!isDirectory || existingNode.children.size > 0)
    )
      return false;
    return this.#find(pathSegments.slice(0, -1))!.children!.delete(pathSegments.at(-1)!);
  }

  /**
   * Deletes the keys that have expired. etcd's leader triggers this twice a second, with a SYNC request in
   * the log. To keep that cheap, the tree is walked only if a key is due to expire.
   */
  #expire(nowMs: number): void {
    if (nowMs < this.#nextExpiry) return;
    this.#nextExpiry = Infinity;
    const expireChildren = ({ children }: V2Node, parentExpiresAt: number): void => {
      for (const [name, child] of children ?? []) {
        expireChildren(child, Math.min(parentExpiresAt, child.expiresAt));
        if (child.expiresAt > nowMs) this.#nextExpiry = Math.min(this.#nextExpiry, child.expiresAt);
        else if (child.expiresAt < parentExpiresAt && children!.delete(name)) this.#storeIndex++;
      }
    };
    expireChildren(this.#root, Infinity);
  }

  #find(pathSegments: readonly string[]): V2Node | undefined {
    return pathSegments.reduce<V2Node | undefined>((node, name) => node?.children?.get(name), this.#root);
  }
}

function hasCondition({ prevValue, prevIndex }: V2Request): boolean {
  return prevValue !== "" || prevIndex !== 0;
}

function meetsCondition({ value, modifiedIndex, children }: V2Node, request: V2Request): boolean {
  if (!hasCondition(request)) return true;
  const { prevValue, prevIndex } = request;
  return children === undefined && ["", value].includes(prevValue) && [0, modifiedIndex].includes(prevIndex);
}

function createDirectoryNode(): V2Node {
  return { value: "", modifiedIndex: 0, expiresAt: Infinity, children: new Map() };
}

function fromStoredNode({
  Value: value,
  ModifiedIndex: modifiedIndex = 0,
  ExpireTime = "",
  Children,
}: StoredNode): V2Node {
  // For a node that never expires, etcd stores Go's zero time, which is in the year 1.
  const expireTimeMs = Date.parse(ExpireTime);
  const children =
    Children && new Map(Object.entries(Children).map(([name, child]) => [name, fromStoredNode(child)]));
  return {
    value,
    modifiedIndex,
    expiresAt: expireTimeMs > 0 ? expireTimeMs : Infinity,
    children: children ?? undefined,
  };
}
