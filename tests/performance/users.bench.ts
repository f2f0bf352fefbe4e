import { parseArgs } from "node:util";

import { HttpCaller } from "../harness/http-caller";
import { MemberCluster } from "../harness/member-cluster";
import { median } from "./figures";
import { generateLoad } from "./generate-load";
import { textTable } from "./text-table";

const usage = `Measures what users cost: puts and gets with authentication on, as a share of those with it off.

  --callers N   concurrent callers (100)
  --rounds N    measurements of everything, with and without users in turn (5)
  --seconds N   length of each measurement (3)`;

const OPERATIONS = ["put", "get"] as const;
const KEYS = 10_000;
const VALUE_BYTES = 256;
const PASSWORD = "password";
const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Turns the users of a member on and off. */
class Users {
  constructor(private readonly http: HttpCaller) {}

  /** Adds root, and a user who may read and write the keys of the load. */
  async create(): Promise<void> {
    for (const name of ["root", "loader"]) await this.#manage("user/add", { name, password: PASSWORD });
    await this.#manage("user/grant", { user: "root", role: "root" });
    await this.#manage("role/add", { name: "loader" });
    const perm = { permType: "READWRITE", key: base64("bench/"), range_end: base64("bench0") };
    await this.#manage("role/grant", { name: "loader", perm });
    await this.#manage("user/grant", { user: "loader", role: "loader" });
  }

  /** @returns The token of the user. */
  async enable(): Promise<string> {
    await this.#manage("enable", {});
    return this.#login("loader");
  }

  async disable(): Promise<void> {
    await this.#manage("disable", {}, await this.#login("root"));
  }

  async #login(name: string): Promise<string> {
    return ((await this.#manage("authenticate", { name, password: PASSWORD })) as { token: string }).token;
  }

  async #manage(path: string, body: object, token?: string): Promise<unknown> {
    const headers: Record<string, string> = token === undefined ? {} : { Authorization: token };
    const { status, text, json } = await this.http.post(`/v3/auth/${path}`, body, headers);
    if (status !== 200) throw new Error(`${path}: ${status} ${text}`);
    return json;
  }
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      callers: { type: "string", default: "100" },
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "3" },
    },
  });
  const callers = Number(values.callers);
  const rounds = Number(values.rounds);
  const seconds = Number(values.seconds);
  if (![callers, rounds, seconds].every((n) => n > 0)) throw new TypeError("All numbers must be above 0.");
  await using members = await MemberCluster.plan({ members: 1 });
  members.startInitialMembers();
  await members.leader();
  const { address } = members.planOf("m1");
  const users = new Users(new HttpCaller(address));
  const load = { callers, seconds, warmUpSeconds: 1, keyCount: KEYS, valueBytes: VALUE_BYTES, seed: 1 };
  await generateLoad({ ...load, target: { door: "grpc", address }, operation: "fill" });
  await users.create();
  const measure = async (operation: (typeof OPERATIONS)[number], token?: string): Promise<number> => {
    const target = { door: "grpc", address, ...(token === undefined ? {} : { token }) } as const;
    return (await generateLoad({ ...load, target, operation })).callsPerSecond;
  };
  const found = OPERATIONS.map((operation) => ({ operation, off: [] as number[], on: [] as number[] }));
  for (let round = 0; round < rounds; round += 1) {
    for (const { operation, off } of found) off.push(await measure(operation));
    const token = await users.enable();
    for (const { operation, on } of found) on.push(await measure(operation, token));
    await users.disable();
  }
  const rows = found.map(({ operation, off, on }) => [
    operation,
    median(off).toFixed(0),
    median(on).toFixed(0),
    // Each round is compared by itself, because the machine may have other work in some.
    `${(100 * (1 - median(on.map((rate, at) => rate / off[at]!)))).toFixed(1)} %`,
  ]);
  console.log(textTable(["operation", "off, calls/s", "on, calls/s", "cost"], rows, ["operation"]));
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
