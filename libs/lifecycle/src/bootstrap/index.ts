// May initial members with empty disks begin a new cluster?
export { initialMemberResponse } from "./agreement";
export { bootstrap } from "./bootstrap";
export { areAllBackupsIgnored } from "./backup-target";
