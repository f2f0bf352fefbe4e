/**
 * Returns the machines of an installation whose `restore.env` has no list of them. An earlier release listed
 * only the initial members, and only in their own settings.
 */
export function membersWithoutList(settings: Readonly<Record<string, string>>): string | undefined {
  return settings["ETCD_INITIAL_CLUSTER"];
}
