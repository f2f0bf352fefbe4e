/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { MEMBER_FILE } from "./record/member-file";

export interface DirectoryOptions {
  readonly name: string;
  readonly dataDir?: string | undefined;
}

/**
 * The subdirectory that Quorate uses inside a data directory that it has taken over from etcd. etcd's own
 * files are in `member/`.
 */
export const TAKEOVER_SUBDIRECTORY = "quorate";
export const TAKEOVER_FILE = "takeover.json";

/**
 * Returns the absolute path of a member's directory, which is normally `--data-dir`. If `--data-dir` is an
 * etcd data directory, the result is its subdirectory `quorate`, so that no file of etcd is touched.
 */
export function memberDirectory(options: DirectoryOptions): string {
  return resolveMemberDirectory(configuredDataDir(options));
}

export function resolveMemberDirectory(directory: string): string {
  return hasTakenOver(directory) || isEtcdOnlyDirectory(directory)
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
 * Returns the absolute path of `--data-dir`. The default is `NAME.quorate`, or `NAME.etcd` if only the latter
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
 * Returns whether Quorate has taken over this etcd data directory. The result stays true if etcd's files have
 * been moved away since.
 */
export function hasTakenOver(directory: string): boolean {
  return [MEMBER_FILE, TAKEOVER_FILE].some((name) =>
    existsSync(join(directory, TAKEOVER_SUBDIRECTORY, name)),
  );
}

/**
 * Returns whether this is an etcd data directory that no Quorate member has used. etcd's files alone don't
 * prove that, because an etcd that was started by mistake in a Quorate member's directory also leaves its
 * files there.
 */
function isEtcdOnlyDirectory(directory: string): boolean {
  return isEtcdDirectory(directory) && !existsSync(join(directory, MEMBER_FILE));
}

export function isEtcdDirectory(directory: string): boolean {
  return existsSync(join(directory, "member", "snap", "db"));
}
