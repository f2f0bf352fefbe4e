import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import * as z from "zod";
import { CommandError } from "../terminal/command-error";
import { SECRETS } from "./layout";

const MEMBER = z.object({
  name: z.string(),
  /**
   * The member's host names and addresses. Other members connect to the first one. The others are only in its
   * certificates.
   */
  hosts: z.array(z.string()).min(1).readonly(),
  /** False if a later run has added the member. It then joins the running cluster. */
  isInitial: z.boolean(),
});

/** What all runs of `quorate init` in one directory have asked for. */
const CLUSTER_PLAN = z.object({
  cluster: z.string(),
  members: z.array(MEMBER).readonly(),
  /**
   * Initial members that were decommissioned. They stay in the others' `--initial-cluster`, so that a smaller
   * set of members can't bootstrap an empty cluster.
   */
  forgotten: z.array(MEMBER).readonly().default([]),
  witness: z.string().optional(),
  /**
   * Earlier witness addresses. The cluster uses one of them until `quorate witness set` moves the witness, so
   * the members must still be able to write there.
   */
  formerWitnesses: z.array(z.string()).readonly().default([]),
  /** Missing in a plan of 0.4.0 whose backups are on the members' own disks. */
  backupTarget: z.string().optional(),
});

export type ClusterPlan = z.infer<typeof CLUSTER_PLAN>;
export type PlannedMember = z.infer<typeof MEMBER>;

/**
 * The name of the administrator's certificate. That is also its user name, so the certificate still works
 * once RBAC is enabled.
 */
export const ADMINISTRATOR = "root";
export const PLAN_FILE = "cluster.json";

/** The files in `admin/` that commands read too. */
export class AdminFiles {
  readonly #path: string;

  constructor(path: string) {
    this.#path = resolve(path);
  }

  get certificate(): Readonly<Record<"cacert" | "cert" | "key", string>> {
    const directory = join(this.#path, "certs", "clients", ADMINISTRATOR);
    return {
      cacert: join(directory, "ca.crt"),
      cert: join(directory, "client.crt"),
      key: join(directory, "client.key"),
    };
  }

  get natsSecret(): string {
    return join(this.#path, "broker", "credentials", `admin-${ADMINISTRATOR}.nkey`);
  }

  get backupKey(): string {
    return join(this.#path, SECRETS.backupKey);
  }

  get s3Credentials(): string {
    return join(this.#path, SECRETS.s3);
  }

  /**
   * Reads the cluster plan.
   *
   * @returns `undefined` before the first run of `quorate init`.
   * @throws {CommandError} The plan is corrupt.
   */
  readPlan(): ClusterPlan | undefined {
    const file = join(this.#path, PLAN_FILE);
    if (!existsSync(file)) return undefined;
    try {
      return CLUSTER_PLAN.parse(JSON.parse(readSmallFile(file).toString()));
    } catch (cause) {
      throw new CommandError(`Can't read ${file}: ${messageOf(cause)}`, 1, { cause });
    }
  }
}
