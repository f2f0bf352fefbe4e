import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import * as z from "zod";
import { CommandError } from "../terminal/command-error";
import { SECRET_FILE_NAMES } from "./layout";

const MEMBER_SCHEMA = z.object({
  name: z.string(),
  /**
   * The member's host names and addresses. Other members connect to the first entry. The remaining entries
   * are used only in the member's certificates.
   */
  hosts: z.array(z.string()).min(1).readonly(),
  /** False if a later run of `quorate init` added the member. Such a member joins the running cluster. */
  isInitial: z.boolean(),
});

/** The schema of the cluster plan: the combined settings from all runs of `quorate init` in one directory. */
const CLUSTER_PLAN_SCHEMA = z.object({
  cluster: z.string(),
  members: z.array(MEMBER_SCHEMA).readonly(),
  /**
   * Initial members that were decommissioned. They stay in the `--initial-cluster` of the other members.
   * Otherwise the remaining members, a smaller set, could bootstrap an empty cluster.
   */
  forgotten: z.array(MEMBER_SCHEMA).readonly().default([]),
  /** The address of the cluster's witness, if it has one. */
  witness: z.string().optional(),
  /**
   * Earlier witness addresses. The cluster keeps using an earlier address until `quorate witness set` moves
   * the witness, so the members must still be able to write there.
   */
  formerWitnesses: z.array(z.string()).readonly().default([]),
  /**
   * Where the backups are stored. The field is missing if version 0.4.0 wrote the plan and the backups are
   * kept on the members' own disks.
   */
  backupTarget: z.string().optional(),
});

export type ClusterPlan = z.infer<typeof CLUSTER_PLAN_SCHEMA>;
export type PlannedMember = z.infer<typeof MEMBER_SCHEMA>;

/**
 * The name in the administrator's client certificate. The name is also the administrator's user name, so the
 * certificate still works once RBAC is enabled.
 */
export const ADMINISTRATOR_NAME = "root";
export const PLAN_FILE = "cluster.json";

/**
 * The paths of the files that `quorate init` writes to the `admin/` directory and that other commands read.
 */
export class AdminFiles {
  readonly #adminDirectory: string;

  constructor(path: string) {
    this.#adminDirectory = resolve(path);
  }

  /** The paths of the administrator's TLS files: the CA certificate, the client certificate and its key. */
  get certificate(): Readonly<Record<"cacert" | "cert" | "key", string>> {
    const directory = join(this.#adminDirectory, "certs", "clients", ADMINISTRATOR_NAME);
    return {
      cacert: join(directory, "ca.crt"),
      cert: join(directory, "client.crt"),
      key: join(directory, "client.key"),
    };
  }

  /** The path of the nkey file with which the administrator logs in to a broker. */
  get natsSecret(): string {
    return join(this.#adminDirectory, "broker", "credentials", `admin-${ADMINISTRATOR_NAME}.nkey`);
  }

  /** The path of the key that encrypts the backups. */
  get backupKey(): string {
    return join(this.#adminDirectory, SECRET_FILE_NAMES.backupKey);
  }

  get s3Credentials(): string {
    return join(this.#adminDirectory, SECRET_FILE_NAMES.s3);
  }

  /**
   * Reads the cluster plan.
   *
   * @returns `undefined` before the first run of `quorate init`.
   * @throws {CommandError} The plan is corrupt.
   */
  readPlan(): ClusterPlan | undefined {
    const file = join(this.#adminDirectory, PLAN_FILE);
    if (!existsSync(file)) return undefined;
    try {
      return CLUSTER_PLAN_SCHEMA.parse(JSON.parse(readSmallFile(file).toString()));
    } catch (cause) {
      throw new CommandError(`Can't read ${file}: ${messageOf(cause)}`, 1, { cause });
    }
  }
}
