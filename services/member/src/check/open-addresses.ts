import type { OpenAddress } from "./check-plan";
import { warning, type Finding } from "./finding";

/** Warns of each address that whoever reaches it may use. Whether the cluster has users is known only once it runs. */
export function checkOpenAddresses(open: readonly OpenAddress[]): Finding[] {
  return open.map(({ flag, url, isFor }) =>
    isFor === "members"
      ? warning(flag, {
          text: `${url} is INSECURE: whoever reaches it can act as a member of the cluster`,
          remedy: "Demand certificates from members: --peer-trusted-ca-file and https://.",
        })
      : warning(flag, {
          text: `${url} is INSECURE unless users are turned on: whoever reaches it can read and write all keys`,
          remedy: "Demand client certificates with --trusted-ca-file, or turn on users: etcdctl auth enable.",
        }),
  );
}
