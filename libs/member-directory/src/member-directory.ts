/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { MEMBER_FILE } from "./record/member-file";

export interface DirectoryOptions {
  readonly name: string;
  readonly dataDir?: string | undefined;
}

/** Quorate's directory inside a directory of etcd, which has its own files in `member/`. */
export const TAKEOVER_SUBDIRECTORY = "quorate";
export const TAKEOVER_FILE = "takeover.json";

/**
 * Returns the absolute path of a member's directory. This is `--data-dir`, except for a directory that etcd
 * has left: there it is the directory `quorate` in it, so that no file of etcd is touched.
 */
export function memberDirectory(options: DirectoryOptions): string {
  return resolveMemberDirectory(configuredDataDir(options));
}

export function resolveMemberDirectory(directory: string): string {
  return hasTakenOver(directory) || isUntouchedEtcd(directory)
    ? join(directory, TAKEOVER_SUBDIRECTORY)
    : directory;
}

/**
 * Returns the etcd data directory that contains this member's directory, or `undefined` if etcd has never run
 * there.
 */
export function etcdDirectory(options: DirectoryOptions): string | undefined {
  const dataDir = configuredDataDir(options);
  return isEtcdDirectory(dataDir) && memberDirectory(options) !== dataDir ? dataDir : undefined;
}

/**
 * Returns the absolute path of `--data-dir`. The default is `NAME.quorate`, or `NAME.etcd` if only that
 * exists.
 */
export function configuredDataDir({ dataDir, name }: DirectoryOptions): string {
  return resolve(dataDir ?? etcdDefaultDirectory(name) ?? `${name}.quorate`);
}

/** Returns `NAME.etcd` if it exists and `NAME.quorate` does not. */
export function etcdDefaultDirectory(name: string): string | undefined {
  return existsSync(`${name}.etcd`) && !existsSync(`${name}.quorate`) ? `${name}.etcd` : undefined;
}

/**
 * Whether Quorate has taken over this etcd data directory. It stays true if etcd's files were moved away
 * since.
 */
export function hasTakenOver(directory: string): boolean {
  return [MEMBER_FILE, TAKEOVER_FILE].some((name) =>
    existsSync(join(directory, TAKEOVER_SUBDIRECTORY, name)),
  );
}

/**
 * Whether this is an etcd data directory that Quorate hasn't used. An etcd that was started by mistake in a
 * Quorate member's directory leaves its files there too.
 */
function isUntouchedEtcd(directory: string): boolean {
  return isEtcdDirectory(directory) && !existsSync(join(directory, MEMBER_FILE));
}

export function isEtcdDirectory(directory: string): boolean {
  return existsSync(join(directory, "member", "snap", "db"));
}
