/**
 * Returns the member list for an installation whose `restore.env` has no `MEMBERS` entry. An earlier release
 * recorded only the initial members. It stored them in the variable `ETCD_INITIAL_CLUSTER` of each initial
 * member.
 */
export function membersWithoutList(settings: Readonly<Record<string, string>>): string | undefined {
  return settings["ETCD_INITIAL_CLUSTER"];
}
