/**
 * The standard paths and ports of a cluster that `quorate init` has set up. Other commands use them to find
 * that cluster.
 */
import { isIPv6 } from "node:net";

/**
 * The names of the files and directories with secrets, within the directory that `quorate init` writes for
 * each machine.
 */
export const SECRET_FILE_NAMES = {
  tls: "tls",
  /** The directory with the NATS credentials of applications. */
  applications: "credentials",
  backupKey: "backup.key",
  s3: "s3-credentials",
} as const;

/**
 * The directories for local backups and for the member's data. The systemd units in `infra/systemd` use the
 * same paths.
 */
export const LOCAL_BACKUPS_DIRECTORY = "/var/lib/quorate-backups";
export const DATA_DIRECTORY = "/var/lib/quorate/member";
/**
 * The possible names of the member's systemd unit. The release archive uses "quorate-member", and the Debian
 * package uses "quorate".
 */
export const MEMBER_UNITS = ["quorate-member", "quorate"] as const;
/**
 * The file with the settings that `quorate restore` needs in addition to the settings in the systemd units.
 */
export const RESTORE_SETTINGS_FILE = "restore.env";

export function systemdDropInPath(unit: string): string {
  return `/etc/systemd/system/${unit}.service.d/10-quorate-init.conf`;
}

export const PORTS = { clients: 2379, peers: 2380, metrics: 2381, nats: 4222 } as const;

/** Returns the URL for the first host of a list. An IPv6 address is put in brackets. */
export function urlOf(scheme: "https" | "tls", [host = ""]: readonly string[], port: number): string {
  return `${scheme}://${isIPv6(host) ? `[${host}]` : host}:${port}`;
}
