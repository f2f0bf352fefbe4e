import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";

export const ROOT = { name: "root", password: "root's" } as const;
export const EVERY_KEY = { key: base64("\0"), range_end: base64("\0") } as const;

export interface JsonKeyValue {
  readonly key: string;
  readonly value?: string;
  readonly lease?: string;
  readonly mod_revision: string;
}

export interface JsonQuota {
  readonly prefix?: string;
  readonly user?: string;
  readonly use?: object;
}

/** etcd or Quorate, called through etcd's JSON API, and as root while authentication is on. */
export class Server {
  readonly #http: HttpCaller;
  #token: string | undefined;

  private constructor(readonly address: string) {
    this.#http = new HttpCaller(address);
  }

  /** Waits until the server answers a linearizable read. */
  static async at(address: string): Promise<Server> {
    const server = new Server(address);
    await eventually(`${address} to serve`, { withinMs: 60_000, everyMs: 200 }, async () => {
      await server.logIn();
      return await server.revision();
    });
    return server;
  }

  /** The flags with which `etcdctl` and `quorate` reach it. */
  get flags(): readonly string[] {
    const login = this.#token === undefined ? [] : ["--user", `${ROOT.name}:${ROOT.password}`];
    return ["--endpoints", this.address, ...login];
  }

  /** Must be called after authentication was turned on or off. */
  async logIn(): Promise<void> {
    const { json } = await this.#http.post("/v3/auth/authenticate", ROOT);
    this.#token = (json as { readonly token?: string }).token;
  }

  /**
   * @returns The response without its header.
   * @throws The server refused.
   */
  async call<Result extends object = object>(path: string, body: object = {}): Promise<Result> {
    const { header: _, ...response } = await this.#post<{ readonly header?: unknown }>(path, body);
    return response as Result;
  }

  async put(key: string, value: string, lease = 0): Promise<void> {
    await this.call("kv/put", { key: base64(key), value: base64(value), lease });
  }

  async delete(key: string): Promise<void> {
    await this.call("kv/deleterange", { key: base64(key) });
  }

  /**
   * The keys in `folder/`.
   *
   * @param revision 0: the newest.
   */
  async keysIn(directory: string, revision = 0): Promise<readonly JsonKeyValue[]> {
    const range = { key: base64(`${directory}/`), range_end: base64(`${directory}0`), revision };
    return (await this.call<{ readonly kvs?: JsonKeyValue[] }>("kv/range", range)).kvs ?? [];
  }

  async revision(): Promise<number> {
    const range = { key: base64("none") };
    const { header } = await this.#post<{ readonly header: { readonly revision: string } }>(
      "kv/range",
      range,
    );
    return Number(header.revision);
  }

  /** The oldest revision that can be read. */
  async oldestRevision(): Promise<number> {
    let low = 1;
    let high = await this.revision();
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      try {
        await this.keysIn("none", middle);
        high = middle;
      } catch (error) {
        if (!String(error).includes("has been compacted")) throw error;
        low = middle + 1;
      }
    }
    return low;
  }

  async leases(): Promise<readonly string[]> {
    const { leases = [] } = await this.call<{ readonly leases?: { readonly ID: string }[] }>("lease/leases");
    return leases.map(({ ID }) => ID).sort();
  }

  async names(kind: "user" | "role"): Promise<readonly string[]> {
    const response = await this.call<Partial<Record<"users" | "roles", string[]>>>(`auth/${kind}/list`);
    return response[`${kind}s`] ?? [];
  }

  /** etcd doesn't know the route, and has none. */
  async quotas(): Promise<readonly JsonQuota[]> {
    try {
      return (await this.call<{ readonly quotas?: JsonQuota[] }>("quota/list")).quotas ?? [];
    } catch (error) {
      if (!String(error).includes("Not Found")) throw error;
      return [];
    }
  }

  get isAuthenticationOn(): boolean {
    return this.#token !== undefined;
  }

  /** Passwords can be tried only while authentication is on. */
  async accepts(name: string, password: string): Promise<boolean> {
    return (await this.#http.post("/v3/auth/authenticate", { name, password })).status === 200;
  }

  /** Removes all that an import writes. */
  async empty(): Promise<void> {
    if (this.isAuthenticationOn) await this.call("auth/disable");
    await this.logIn();
    await this.call("kv/deleterange", EVERY_KEY);
    for (const ID of await this.leases()) await this.call("lease/revoke", { ID });
    for (const { prefix, user } of await this.quotas()) await this.call("quota/remove", { prefix, user });
    for (const name of await this.names("user")) await this.call("auth/user/delete", { name });
    for (const role of await this.names("role")) await this.call("auth/role/delete", { role });
  }

  async #post<Result>(path: string, body: object): Promise<Result> {
    const headers = this.#token === undefined ? {} : { authorization: this.#token };
    const { status, json, text } = await this.#http.post(`/v3/${path}`, body, headers);
    if (status !== 200) throw new Error(`${path} at ${this.address}: ${text}`);
    return json as Result;
  }
}

/** @param text Each character is a byte. */
export function base64(text: string): string {
  return Buffer.from(text, "latin1").toString("base64");
}
