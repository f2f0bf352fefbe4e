import { StoredMemberError } from "../folder/stored-member-error";
import type { EtcdFolder } from "./etcd-folder";

const START_ETCD = "Nothing was changed. Start etcd again";

/** Checks that nothing of etcd's data would be missing afterwards. @throws {StoredMemberError} The text says what to do. */
export function checkTakeover(folder: EtcdFolder, dataDir: string): void {
  const refuse = (why: string): never => {
    throw new StoredMemberError(`Cannot take over the data of etcd in ${dataDir}: ${why}`);
  };
  const { members, memberId, behindDatabase } = folder;
  if (members.removed.includes(memberId))
    refuse("etcd's cluster has removed this member. Add it again, and start it with an empty directory.");
  const alarms = folder.withStore((store) => store.alarms);
  for (const { index, content } of behindDatabase) {
    if (content.kind !== "other") continue;
    const { request } = content;
    if (request.kind === "unknown")
      refuse(`entry ${index} of its log has a request (${request.field}) of a later version of etcd.`);
  }
  const [key] = members.clientKeys;
  if (key !== undefined)
    refuse(
      `it has keys of the API of etcd 2, such as ${key.replace(/^\/1/, "")}, which Quorate does not serve. ` +
        `${START_ETCD} with --enable-v2, and copy or delete them (\`ETCDCTL_API=2 etcdctl rm --recursive\`).`,
    );
  if (alarms.some(({ type }) => type === "corrupt"))
    refuse(
      "etcd has raised the alarm CORRUPT, so its members hold different data, and it is not known which are right. " +
        `${START_ETCD}, replace the damaged members, and run \`etcdctl alarm disarm\`.`,
    );
}
