// May initial members with empty disks begin a new cluster?
export { founderAnswer } from "./agreement";
export { bootstrap } from "./bootstrap";
export { areBackupsGivenUp } from "./backup-target";
