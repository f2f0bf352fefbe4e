import { isIPv6 } from "node:net";
import type { ClusterPlan, PlannedMember } from "../../installation/admin-files";
import {
  DATA_DIRECTORY,
  systemdDropInPath,
  LOCAL_BACKUPS_DIRECTORY,
  MEMBER_UNITS,
  PORTS,
  RESTORE_SETTINGS_FILE,
  SECRET_FILE_NAMES,
  urlOf,
} from "../../installation/layout";
import { shellQuote } from "../../terminal/command-name";
import { MEMBER_TLS_FILES } from "../certs/certs-command";
import { initialMembersOf, localDirectoryOf, mayBootstrap } from "./cluster-plan";

/** Environment variables by name. A variable whose value is `undefined` is left out of the file. */
type EnvironmentVariables = Readonly<Record<string, string | undefined>>;

/**
 * Returns the files that `quorate init` generates for one member's machine, as a map from file name to text.
 * The secret files are not included.
 */
export function machineFiles(
  plan: ClusterPlan,
  member: PlannedMember,
  hasS3Credentials: boolean,
): Record<string, string> {
  // Each cluster gets its own directory, so that the installation never overwrites handwritten files.
  const configDir = `/etc/quorate/${plan.cluster}`;
  const s3Settings = {
    AWS_SHARED_CREDENTIALS_FILE: hasS3Credentials ? `${configDir}/${SECRET_FILE_NAMES.s3}` : undefined,
  };
  const memberOverrideFiles = ["/etc/default/quorate", "/etc/quorate/member.env"];
  const agentOverrideFiles = [`/etc/quorate/backup-agent-${member.name}.env`];
  return {
    "member.env": environmentFileText(
      { ...memberSettings(plan, member, configDir), ...s3Settings },
      memberOverrideFiles,
    ),
    "member.conf": systemdDropIn(
      `${configDir}/member.env`,
      memberOverrideFiles,
      writableDirectories(plan.witness, ...plan.formerWitnesses),
    ),
    "backup-agent.env": environmentFileText(
      { ...backupAgentSettings(plan, configDir), ...s3Settings },
      agentOverrideFiles,
    ),
    "backup-agent.conf": systemdDropIn(
      `${configDir}/backup-agent.env`,
      agentOverrideFiles,
      writableDirectories(plan.backupTarget),
    ),
    [RESTORE_SETTINGS_FILE]: `# The members that quorate restore gives to the cluster.\nMEMBERS="${formatInitialCluster(plan.members)}"\n`,
    "install.sh": installScript(member.name, configDir, writableDirectories(plan.witness, plan.backupTarget)),
  };
}

/**
 * Returns the local directories among these witness and backup addresses. The systemd units need permission
 * to write to them.
 */
function writableDirectories(...storeAddresses: (string | undefined)[]): string[] {
  // The directory for local backups is left out, because the backup agent's systemd unit creates that
  // directory.
  return storeAddresses
    .flatMap((address) => localDirectoryOf(address) ?? [])
    .filter((path) => path !== LOCAL_BACKUPS_DIRECTORY);
}

function peerUrlOf({ hosts }: PlannedMember): string {
  return urlOf("https", hosts, PORTS.peers);
}

function formatInitialCluster(members: readonly PlannedMember[]): string {
  return members.map((member) => `${member.name}=${peerUrlOf(member)}`).join();
}

function memberSettings(plan: ClusterPlan, member: PlannedMember, configDir: string): EnvironmentVariables {
  // Listen on all interfaces, because the member's address may be a DNS name, or belong to a NAT gateway.
  const wildcardHosts = [member.hosts.some((host) => isIPv6(host)) ? "::" : "0.0.0.0"];
  const otherMembers = plan.members.filter(({ name }) => name !== member.name);
  const tlsFileVariables = MEMBER_TLS_FILES.map(([flag, file]): [string, string] => [
    `ETCD_${flag.slice(2).replaceAll("-", "_").toUpperCase()}`,
    `${configDir}/${SECRET_FILE_NAMES.tls}/${file}`,
  ]);
  return {
    ETCD_NAME: member.name,
    ETCD_INITIAL_CLUSTER_TOKEN: plan.cluster,
    ...(mayBootstrap(plan, member)
      ? { ETCD_INITIAL_CLUSTER: formatInitialCluster(initialMembersOf(plan)) }
      : { ETCD_JOIN: otherMembers.map(peerUrlOf).join() }),
    ETCD_LISTEN_CLIENT_URLS: urlOf("https", wildcardHosts, PORTS.clients),
    ETCD_ADVERTISE_CLIENT_URLS: urlOf("https", member.hosts, PORTS.clients),
    ETCD_LISTEN_PEER_URLS: urlOf("https", wildcardHosts, PORTS.peers),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrlOf(member),
    ETCD_LISTEN_METRICS_URLS: `http://127.0.0.1:${PORTS.metrics}`,
    ETCD_LISTEN_NATS_URL: urlOf("tls", wildcardHosts, PORTS.nats),
    ETCD_NATS_CLIENTS: `${configDir}/${SECRET_FILE_NAMES.applications}`,
    ...Object.fromEntries(tlsFileVariables),
    ETCD_CLIENT_CERT_AUTH: "true",
    // The next setting skips the check that a peer's certificate lists the peer's address. Members behind NAT
    // need that, because they connect from addresses that their certificates don't list. It is safe, because
    // the peer CA signs only members.
    ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: "true",
    ETCD_AUTO_COMPACTION_MODE: "space",
    ETCD_AUTO_HEAL: "true",
    ETCD_WITNESS: plan.witness,
    ETCD_BACKUP_TARGET: plan.backupTarget,
  };
}

function backupAgentSettings(
  { cluster, backupTarget }: ClusterPlan,
  configDir: string,
): EnvironmentVariables {
  return {
    QUORATE_CLUSTER: cluster,
    // `PORTS.nats` is the member's TLS port for applications. The member's embedded broker listens on the
    // next port.
    QUORATE_NATS_URL: `nats://127.0.0.1:${PORTS.nats + 1}`,
    QUORATE_BROKER_CREDENTIALS: `${DATA_DIRECTORY}/broker/backup.nkey`,
    QUORATE_TARGET: backupTarget,
    QUORATE_CONTINUOUS: "true",
    QUORATE_ENCRYPTION_KEY_FILE: `${configDir}/${SECRET_FILE_NAMES.backupKey}`,
  };
}

/**
 * Formats settings as an environment file, with quoting that systemd and a shell both read in the same way.
 */
function environmentFileText(settings: EnvironmentVariables, overrideFiles: readonly string[]): string {
  const lines = Object.entries(settings).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}="${value.replaceAll(/["$`\\]/g, "\\$&")}"\n`,
  );
  return `# quorate init rewrites this file. Put your own settings into ${overrideFiles.join(" or ")}, where they override these.\n${lines.join("")}`;
}

function systemdDropIn(
  settingsFile: string,
  overrideFiles: readonly string[],
  writablePaths: readonly string[],
): string {
  return [
    "[Service]",
    "# The empty value clears the unit's list. Later files override earlier ones.",
    ...["", settingsFile, ...overrideFiles.map((file) => `-${file}`)].map(
      (file) => `EnvironmentFile=${file}`,
    ),
    ...writablePaths.map((path) => `ReadWritePaths=${JSON.stringify(`-${path.replaceAll("%", "%%")}`)}`),
    "",
  ].join("\n");
}

function installScript(
  memberName: string,
  configDir: string,
  witnessAndBackupDirectories: readonly string[],
): string {
  return String.raw`#!/bin/sh
# Installs the files of the member ${memberName}. Run it as root on that machine, after installing Quorate. It starts and restarts nothing.
set -eu
cd "$(dirname "$0")"
# "systemctl cat" fails if a drop-in was removed since the last reload.
systemctl daemon-reload
unit=
for candidate in ${MEMBER_UNITS.join(" ")}; do
  if systemctl cat "$candidate.service" >/dev/null 2>&1; then unit=$candidate; fi
done
[ -n "$unit" ] || { echo "Install Quorate and its systemd units first." >&2; exit 1; }
if grep -qs '^ETCD_NAME=' ${configDir}/member.env && ! grep -qxF 'ETCD_NAME="${memberName}"' ${configDir}/member.env; then
  echo "This machine has the files of another member in ${configDir}. If that was a mistake, delete them first." >&2
  exit 1
fi
drop_in=${systemdDropInPath("$unit")}
# Each cluster has a key of its own, and the installed one may be its last copy. After a rotation, the new file has it in a later line.
keys_in() { sed 's/#.*//' "$1" 2>/dev/null | grep -aoiE '[0-9a-f]{64}'; }
has_key_of() { cmp -s ${SECRET_FILE_NAMES.backupKey} "$1" || keys_in ${SECRET_FILE_NAMES.backupKey} | grep -qixF "$(keys_in "$1" | head -n 1)"; }
if { [ -e "$drop_in" ] || [ -e ${configDir}/${SECRET_FILE_NAMES.backupKey} ]; } && ! has_key_of ${configDir}/${SECRET_FILE_NAMES.backupKey}; then
  echo "This machine belongs to a cluster with other secrets. Use the directory that quorate init wrote for that cluster." >&2
  echo "To give the machine to a new cluster, move $drop_in, the old cluster's directory in /etc/quorate, and ${DATA_DIRECTORY} away." >&2
  exit 1
fi

mkdir -p /etc/quorate
for directory in . ${SECRET_FILE_NAMES.tls} ${SECRET_FILE_NAMES.applications}; do
  install -d -m 750 -g quorate "${configDir}/$directory"
  for file in "$directory"/*; do
    [ -f "$file" ] || continue
    # A running member reads some of these files, and must not see half of one.
    install -m 600 -o quorate -g quorate "$file" "${configDir}/$file.new"
    mv "${configDir}/$file.new" "${configDir}/$file"
  done
done
# An empty member lists the backups, so it must reach them as the agent does. With the prefix, these settings don't count for the witness.
grep -shE '^(AWS_[A-Z0-9_]+|NODE_EXTRA_CA_CERTS|(HTTPS?|NO)_PROXY|(https?|no)_proxy)=' /etc/quorate/backup-agent-${memberName}.env | sed 's/^/BACKUP_/' >>${configDir}/member.env
install -D -m 644 member.conf "$drop_in"
install -D -m 644 backup-agent.conf ${systemdDropInPath(`backup-agent@${memberName}`)}
systemctl daemon-reload

# The units can't create these, because the rest of the file system is read-only for them.
for directory in ${witnessAndBackupDirectories.map(shellQuote).join(" ")}; do
  runuser -u quorate -- test -w "$directory" ||
    echo "Warning: the user quorate can't write to $directory. Mount or create that directory before you start the units." >&2
done
if grep -s '^[A-Z].*=' /etc/default/quorate /etc/quorate/member.env -l; then
  echo "The settings in the file above override the generated ones."
fi
echo "Installed in ${configDir}. To start: systemctl enable --now $unit backup-agent@${memberName}"
[ -e ${DATA_DIRECTORY} ] || echo "If all disks of an earlier cluster are lost, run quorate restore on one machine before that."
`;
}
