import { readdirSync, readFileSync } from "node:fs";
import { chown, mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { run, succeed } from "../../../harness/child-process";
import { findProgram } from "../../../harness/etcd-server";
import { HttpCaller } from "../../../harness/http-caller";
import { ManagedProcess } from "../../../harness/managed-process";
import { freePorts } from "../../../harness/ports";
import { CLIENT } from "../users";

const USER = "postgres";
const DEBIAN_POSTGRES = "/usr/lib/postgresql";
const COMMAND_MAX_MS = 30_000;

/**
 * The reasons why Patroni can't run here. PostgreSQL refuses to run as root, so root must be able to switch
 * users.
 */
export function missingForPatroni(): readonly string[] {
  const missing = ["patroni", "setpriv"].filter((name) => findProgram(name) === undefined);
  if (postgresPrograms() === undefined) missing.push("postgresql");
  if (process.getuid?.() !== 0) missing.push("the rights of root");
  return missing;
}

/** Debian keeps PostgreSQL's server in a directory for each version, off the PATH. */
function postgresPrograms(): string | undefined {
  try {
    const [version] = readdirSync(DEBIAN_POSTGRES).sort((a, b) => Number(b) - Number(a));
    return version === undefined ? undefined : join(DEBIAN_POSTGRES, version, "bin");
  } catch {
    return undefined;
  }
}

/** Patroni's description of a member of its own cluster. */
export interface PatroniMember {
  readonly name: string;
  readonly role: "leader" | "replica";
  readonly state: string;
  readonly timeline?: number;
}

/**
 * Patroni's settings of these names, in seconds. The primary steps down if the store fails for longer than
 * `retry_timeout`.
 */
export type PatroniTiming = Readonly<Record<"ttl" | "loop_wait" | "retry_timeout", number>>;

/** The smallest TTL that Patroni accepts, and the longest `retry_timeout` that fits it. */
const QUICK_FAILOVER: PatroniTiming = { ttl: 20, loop_wait: 1, retry_timeout: 9 };

/** A PostgreSQL server with its Patroni. */
export class PatroniNode {
  readonly #process: ManagedProcess;
  readonly #api: HttpCaller;

  private constructor(
    readonly name: string,
    private readonly directory: string,
    private readonly ports: { readonly api: number; readonly postgres: number },
  ) {
    this.#api = new HttpCaller(`127.0.0.1:${ports.api}`);
    this.#process = new ManagedProcess({
      command: [
        ...["setpriv", `--reuid=${USER}`, `--regid=${USER}`, "--clear-groups"],
        ...["patroni", join(directory, "patroni.yaml")],
      ],
      logPath: `${directory}.log`,
    });
  }

  /** @param gateways `host:port` of the gateways that Patroni may use. */
  static async create(
    place: string,
    name: string,
    gateways: readonly string[],
    timing = QUICK_FAILOVER,
  ): Promise<PatroniNode> {
    const [api, postgres] = (await freePorts(2)) as [number, number];
    const directory = join(place, name);
    await mkdir(directory, { mode: 0o700 });
    const configuration = configurationOf(name, directory, { api, postgres }, gateways, timing);
    await writeFile(join(directory, "patroni.yaml"), JSON.stringify(configuration));
    const id = async (which: string): Promise<number> => Number(await succeed("id", [which, USER]));
    await chown(directory, await id("-u"), await id("-g"));
    await chown(join(directory, "patroni.yaml"), await id("-u"), await id("-g"));
    return new PatroniNode(name, directory, { api, postgres });
  }

  get log(): string {
    return readFileSync(`${this.directory}.log`, "utf8");
  }

  start(): void {
    this.#process.start();
  }

  /** Ends both at once, like a host that loses power. */
  async kill(): Promise<void> {
    await this.#process.kill();
    try {
      const [pid] = readFileSync(join(this.directory, "data", "postmaster.pid"), "utf8").split("\n");
      process.kill(Number(pid), "SIGKILL");
    } catch {
      // It did not run.
    }
  }

  /**
   * All members, as this node sees them.
   *
   * @throws {Error} It does not answer.
   */
  async members(): Promise<readonly PatroniMember[]> {
    return ((await this.#api.get("/cluster")).json as { members: PatroniMember[] }).members;
  }

  /** @throws {Error} PostgreSQL refused the statement; the message has its response. */
  async sql(statement: string): Promise<string> {
    const { postgres } = this.ports;
    const place = ["--host=127.0.0.1", `--port=${postgres}`, `--username=${USER}`, "--no-psqlrc"];
    const { exitCode, stdout, stderr } = await run(
      "psql",
      [...place, "--tuples-only", "--no-align", "-c", statement],
      { timeoutMs: COMMAND_MAX_MS },
    );
    if (exitCode !== 0) throw new Error(`${this.name}: ${stderr}`);
    return stdout.trim();
  }
}

function configurationOf(
  name: string,
  directory: string,
  ports: { readonly api: number; readonly postgres: number },
  gateways: readonly string[],
  timing: PatroniTiming,
): unknown {
  const api = `127.0.0.1:${ports.api}`;
  const postgres = `127.0.0.1:${ports.postgres}`;
  return {
    scope: "shop",
    name,
    restapi: { listen: api, connect_address: api },
    // Otherwise it asks for the list of members before it logs in, which the latest versions of etcd refuse,
    // too.
    etcd3: { hosts: gateways, use_proxies: true, ...CLIENT },
    bootstrap: {
      dcs: { ...timing, postgresql: { use_pg_rewind: true } },
      initdb: [{ encoding: "UTF8" }, "data-checksums"],
      pg_hba: ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
    },
    postgresql: {
      listen: postgres,
      connect_address: postgres,
      data_dir: join(directory, "data"),
      bin_dir: postgresPrograms(),
      pgpass: join(directory, "pgpass"),
      authentication: {
        replication: { username: "replicator", password: "any" },
        superuser: { username: USER, password: "any" },
      },
      parameters: { unix_socket_directories: directory },
    },
  };
}
