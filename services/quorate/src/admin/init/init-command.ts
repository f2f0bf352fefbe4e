import { join } from "node:path";
import { Command } from "commander";
import { AdminFiles, ADMINISTRATOR_NAME, type ClusterPlan } from "../../installation/admin-files";
import { LOCAL_BACKUPS_DIRECTORY } from "../../installation/layout";
import { usageError } from "../../terminal/command-error";
import { shellQuote } from "../../terminal/command-name";
import { parseRepeatedListFlag } from "../../terminal/repeated-list";
import { plannedLogins } from "../broker/broker-config-command";
import { plannedOwners } from "../certs/certs-command";
import { ClusterDirectory } from "./cluster-directory";
import { CLUSTER_DEFAULT, extendPlan, mayBootstrap } from "./cluster-plan";
import { readS3Credentials } from "./s3-credentials";

export interface InitFlags {
  /** One `NAME=ADDRESS` for each machine. */
  readonly member: readonly string[];
  /** The comma-separated names of decommissioned machines, whose files are deleted. */
  readonly forget?: string;
  /** The output directory. */
  readonly out: string;
  readonly cluster?: string;
  /** The comma-separated names of the applications. */
  readonly clients?: string;
  readonly witness?: string;
  readonly backupTarget?: string;
  readonly localBackups?: boolean;
  readonly s3Credentials?: string;
}

const DEFAULT_APPLICATION_NAME = "app";

/** `quorate init`: writes the files of a production cluster. */
export function initCommand(): Command {
  return new Command("init")
    .description(
      "write the certificates, secrets and settings of a production cluster, with mTLS, compaction, healing and backups. Run it again to add or forget a machine, or to add an application",
    )
    .option(
      "--member <name=hosts>",
      "a machine: NAME=ADDRESS, optionally followed by ,OTHER-ADDRESS for its certificate; repeat it for each machine",
      (value: string, others: readonly string[]) => [...others, value],
      [],
    )
    .option(
      "--forget <names>",
      "machines that are gone for good: NAME,NAME. Their files are deleted",
      parseRepeatedListFlag,
    )
    .option(
      "--witness <address>",
      "for two or four machines: s3://BUCKET/PREFIX, or file:///DIRECTORY on a share",
    )
    .option(
      "--backup-target <address>",
      "where the backups go: s3://BUCKET/PREFIX, or a directory on a share",
    )
    .option(
      "--local-backups",
      `in place of --backup-target: keep the backups in ${LOCAL_BACKUPS_DIRECTORY} on the members' own disks, and lose them with those`,
    )
    .option(
      "--s3-credentials <file>",
      "a file like ~/.aws/credentials, whose default profile the machines use",
    )
    .option(
      "--clients <names>",
      `applications: NAME,NAME (default: ${DEFAULT_APPLICATION_NAME})`,
      parseRepeatedListFlag,
    )
    .option("--cluster <name>", `the cluster's name (default: ${CLUSTER_DEFAULT})`)
    .option("--out <dir>", "the directory to write", "cluster")
    .action(async (flags: InitFlags) => {
      const earlierCredentialsFile = new AdminFiles(join(flags.out, "admin")).s3Credentials;
      const s3Credentials =
        flags.s3Credentials === undefined
          ? undefined
          : await readS3Credentials(flags.s3Credentials, earlierCredentialsFile);
      const warn = (line: string): void => void process.stderr.write(`Warning: ${line}\n`);
      process.stdout.write(writeCluster(flags, warn, s3Credentials));
    });
}

/**
 * Writes the files of a cluster.
 *
 * @param s3Credentials The text of the S3 credentials file for the machines.
 * @returns The text to print.
 * @throws {CommandError} A flag is invalid. Nothing is written then.
 */
export function writeCluster(flags: InitFlags, warn: (line: string) => void, s3Credentials?: string): string {
  const directory = new ClusterDirectory(flags.out);
  const earlierPlan = directory.readPlan();
  const applicationList =
    flags.clients ?? (directory.hasHandedOutSecrets ? undefined : DEFAULT_APPLICATION_NAME);
  const applications = applicationList?.split(",") ?? [];
  if (applications.includes(ADMINISTRATOR_NAME))
    throw usageError(`${ADMINISTRATOR_NAME} is the administrator. Give the application another name.`);
  const clientNames = [ADMINISTRATOR_NAME, ...applications].join();
  const certificateOwners = plannedOwners({ member: flags.member, clients: clientNames });
  // Called only to validate the names. Broker user names allow fewer characters than certificate names.
  plannedLogins({ clients: clientNames });
  const members = certificateOwners.flatMap((owner) =>
    owner.kind === "members" ? { name: owner.name, hosts: owner.hosts } : [],
  );
  // One command may forget a machine (`--forget`) and add a replacement with the same name. If that command
  // is repeated, the replacement is already in the plan, and must not be forgotten.
  const isReplacementAlreadyPlanned = (name: string): boolean =>
    members.some(
      (requestedMember) =>
        requestedMember.name === name &&
        earlierPlan?.members.some(
          (plannedMember) =>
            plannedMember.name === name && plannedMember.hosts.join() === requestedMember.hosts.join(),
        ),
    );
  const namesToForget = (flags.forget?.split(",") ?? []).filter((name) => !isReplacementAlreadyPlanned(name));
  const plan = extendPlan(earlierPlan, { ...flags, members, forget: namesToForget });
  const droppedNames = namesToForget.filter((name) =>
    earlierPlan?.members.some((member) => member.name === name),
  );
  for (const name of directory.write(plan, { applications, forget: droppedNames, s3Credentials }))
    warn(
      `${name} has a new NATS secret. Give it ${join(flags.out, "applications", name)} first: install.sh ends the access of the old one.`,
    );
  for (const name of droppedNames)
    warn(
      `if the cluster still lists ${name}, remove it with quorate member remove. Wipe its disk: its certificates, the NATS secrets and the keys of the backups there stay valid.`,
    );
  for (const line of planWarnings(plan, earlierPlan, directory.hasS3Credentials)) warn(line);

  const quotedOutputPath = (...parts: string[]): string => shellQuote(join(flags.out, ...parts));
  return [
    `${earlierPlan === undefined ? "Created the NEW cluster" : "Updated the cluster"} ${plan.cluster}.`,
    ...plan.members.map(
      ({ name, hosts, isInitial }) =>
        `${quotedOutputPath("machines", name)}: copy it to ${name} (${hosts.join(", ")}), and run its install.sh there as root${isInitial ? "" : `; ${name} joins the running cluster`}`,
    ),
    ...formerLoneMemberAdvice(plan, earlierPlan),
    ...directory.applications.map(
      (name) => `${quotedOutputPath("applications", name)}: the certificate and NATS secret of ${name}`,
    ),
    `${quotedOutputPath("admin")}: the CAs and the encryption key of the backups. Keep a copy that is safe, and not on these machines`,
    `To use the cluster from here: . ${quotedOutputPath("admin", "env.sh")} && quorate doctor`,
    "",
  ].join("\n");
}

/** Returns a line if this run has taken the right to begin a cluster from the only initial member. */
function formerLoneMemberAdvice(plan: ClusterPlan, earlierPlan: ClusterPlan | undefined): string[] {
  const [firstMember] = plan.members;
  if (earlierPlan?.members.length !== 1 || !firstMember?.isInitial || mayBootstrap(plan, firstMember))
    return [];
  return [
    `${firstMember.name} needs its new files too: with them it joins the others after losing its disk. ` +
      "If the cluster has never run, no machine would begin it. Then delete the directory, and name all machines in one run.",
  ];
}

function planWarnings(
  plan: ClusterPlan,
  earlierPlan: ClusterPlan | undefined,
  hasS3Credentials: boolean,
): string[] {
  const { members, witness, backupTarget } = plan;
  const memberCount = members.length;
  const usesS3 = [witness, backupTarget].some((address) => address?.startsWith("s3://"));
  return [
    memberCount === 1 &&
      "one member tolerates no failure. If you meant to add it to a cluster, delete these files, and give that cluster's --out.",
    memberCount % 2 === 0 &&
      witness === undefined &&
      `${memberCount} members tolerate no more failures than ${memberCount - 1}. Add a --member, or give --witness.`,
    backupTarget === LOCAL_BACKUPS_DIRECTORY &&
      `backups stay in ${LOCAL_BACKUPS_DIRECTORY} on the members' machines, and are lost with them. For disaster recovery, give --backup-target.`,
    usesS3 &&
      !hasS3Credentials &&
      "the machines have no credentials for S3. Give --s3-credentials, or set them up on each machine.",
    earlierPlan?.witness !== undefined &&
      earlierPlan.witness !== witness &&
      "a cluster that has run keeps its witness. Install the new files, restart the members one at a time, and then run quorate witness set.",
  ].filter((line) => typeof line === "string");
}
