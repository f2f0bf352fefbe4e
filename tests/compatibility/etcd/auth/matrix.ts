import { isDeepStrictEqual } from "node:util";
import type { Outcome, Plain } from "../outcome";
import { AnyCaller } from "./any-call";
import { CALLERS, mayDo, type CallerKind } from "./callers";
import { CASES, ELECTED, FIRST_OTHER_CASE, KEYS, LEASES, type AuthCase } from "./requests";

/** A request to which two servers gave different answers. */
export interface AccessDifference {
  readonly caller: CallerKind;
  readonly sent: AuthCase;
  readonly etcd: Outcome;
  readonly quorate: Outcome;
  /** Whether each has said that the caller may not do this. */
  readonly isRefused: { readonly etcd: boolean; readonly quorate: boolean };
}

/** What the matrix has found. */
export interface MatrixResult {
  /** Requests that Quorate allowed or refused against the table. */
  readonly mistakes: readonly {
    readonly caller: string;
    readonly sent: AuthCase;
    readonly isAllowed: boolean;
    readonly found: Outcome;
  }[];
  readonly differences: readonly AccessDifference[];
  /** The requests that Quorate has refused. */
  readonly refused: readonly AuthCase[];
}

const AUTH = "etcdserverpb.Auth";
/** etcd doesn't know the operation. */
const UNIMPLEMENTED = 12;
const REFUSAL = /user name is empty|invalid auth token|permission denied/;

/** Users and keys of one server. */
class Server {
  readonly callers = new Map<string, AnyCaller>();

  private constructor(
    private readonly address: string,
    readonly root: AnyCaller,
  ) {}

  static async prepare(address: string, password: string): Promise<Server> {
    const anybody = new AnyCaller(address, "");
    const server = new Server(address, new AnyCaller(address, await login(anybody, "root", password)));
    for (const kind of CALLERS) await server.#add(kind, anybody);
    await server.root.call(`${AUTH}/UserDelete`, { name: "deleted" });
    anybody.close();
    return server;
  }

  /** Makes keys and leases as the table wants them. */
  async reset(): Promise<void> {
    for (const ID of Object.values(LEASES)) {
      await this.root.call("etcdserverpb.Lease/LeaseRevoke", { ID });
      await this.root.call("etcdserverpb.Lease/LeaseGrant", { ID, TTL: 5000 });
    }
    await this.resetKeys();
  }

  async resetKeys(): Promise<void> {
    const put = (key: Buffer, lease: number): object => ({
      requestPut: { key, value: Buffer.from("v"), lease },
    });
    await this.root.call("etcdserverpb.KV/Txn", {
      success: [
        put(KEYS["one key"].key, LEASES.own),
        put(KEYS["another key"].key, LEASES.others),
        put(Buffer.from(`${ELECTED}/1`), 0),
      ],
    });
  }

  close(): void {
    for (const caller of [this.root, ...this.callers.values()]) caller.close();
  }

  async #add({ name, grants, isRoot = false, refusal }: CallerKind, anybody: AnyCaller): Promise<void> {
    const { root } = this;
    let token = name === "with-a-false-token" ? "false.1" : "";
    if (refusal === undefined || name === "deleted") {
      await root.call(`${AUTH}/UserAdd`, { name, password: name });
      await root.call(`${AUTH}/RoleAdd`, { name });
      for (const [permType, key, end] of grants) {
        const perm = { permType, key: Buffer.from(key), ...(end && { rangeEnd: Buffer.from(end) }) };
        await root.call(`${AUTH}/RoleGrantPermission`, { name, perm });
      }
      await root.call(`${AUTH}/UserGrantRole`, { user: name, role: isRoot ? "root" : name });
      token = await login(anybody, name, name);
    }
    this.callers.set(name, new AnyCaller(this.address, token));
  }
}

async function login(caller: AnyCaller, name: string, password: string): Promise<string> {
  const outcome = await caller.call(`${AUTH}/Authenticate`, { name, password });
  if (outcome.kind === "error") throw new Error(`${name} can't log in: ${outcome.text}`);
  return (outcome.body as { readonly token: string }).token;
}

/** Sends each request of the table as each kind of caller to both servers, on which authentication is on. */
export async function compareAccess(
  addresses: readonly [etcd: string, quorate: string],
  password: string,
): Promise<MatrixResult> {
  const [etcd, quorate] = await Promise.all([
    Server.prepare(addresses[0], password),
    Server.prepare(addresses[1], password),
  ]);
  const mistakes: MatrixResult["mistakes"][number][] = [];
  const differences: AccessDifference[] = [];
  const refused: AuthCase[] = [];
  for (const caller of CALLERS) {
    await Promise.all([etcd.reset(), quorate.reset()]);
    for (const sent of casesOf(caller)) {
      const isAllowed = mayDo(caller, sent.need);
      // Until here the caller may have deleted what the other operations need.
      if (sent === FIRST_OTHER_CASE) await Promise.all([etcd.reset(), quorate.reset()]);
      if (isAllowed && sent.isHarmful === true) continue;
      const [expected, found] = await Promise.all(
        [etcd, quorate].map((server) => server.callers.get(caller.name)!.call(sent.operation, sent.request)),
      );
      const refusals = { etcd: isRefused(expected!), quorate: isRefused(found!) };
      if (refusals.quorate) refused.push(sent);
      if (refusals.quorate === isAllowed)
        mistakes.push({ caller: caller.name, sent, isAllowed, found: found! });
      const isKnown = !(expected!.kind === "error" && expected!.code === UNIMPLEMENTED);
      if (!isKnown || isDeepStrictEqual(comparable(sent, expected!), comparable(sent, found!))) continue;
      differences.push({ caller, sent, etcd: expected!, quorate: found!, isRefused: refusals });
      // One of the two may have done what the other has refused.
      if (typeof sent.need !== "string" && sent.need.some(([access]) => access === "write"))
        await Promise.all([etcd.resetKeys(), quorate.resetKeys()]);
    }
  }
  for (const server of [etcd, quorate]) server.close();
  return { mistakes, differences, refused };
}

function casesOf({ sends }: CallerKind): readonly AuthCase[] {
  if (sends === undefined) return CASES;
  if (sends === "ranges")
    return CASES.filter(({ operation, name }) => operation.includes("KV/") && !name.includes("nested"));
  return CASES.filter(
    ({ operation }, at) => CASES.findIndex((other) => other.operation === operation) === at,
  );
}

/** Whether the response says that the caller may not do this. */
function isRefused(outcome: Outcome): boolean {
  const text = outcome.kind === "error" ? outcome.text : (outcome.body as Fields)["cancelReason"];
  return typeof text === "string" && REFUSAL.test(text);
}

type Fields = Readonly<Record<string, Plain>>;
/** These belong to one cluster. */
const OWN_FIELDS: readonly string[] = ["header", "createRevision", "modRevision", "version", "rev"];

function comparable({ isUnique = false }: AuthCase, outcome: Outcome): unknown {
  if (outcome.kind === "error") return [outcome.code, outcome.text];
  return isUnique ? "an answer" : withoutOwnFields(outcome.body);
}

function withoutOwnFields(value: Plain): Plain {
  if (Array.isArray(value)) return (value as readonly Plain[]).map(withoutOwnFields);
  if (typeof value !== "object") return value;
  const fields = Object.entries(value as Fields).filter(([name]) => !OWN_FIELDS.includes(name));
  return Object.fromEntries(fields.map(([name, field]) => [name, withoutOwnFields(field)]));
}
