export {
  findNatsServer,
  findProgram,
  natsServerInstallation,
  pathDirectories,
  searchedDirectories,
} from "./find-program";
export { accepts, parseHostAndPort, freePort, PortReservations, isPortFree } from "./ports";
export { RestartPolicy } from "./restart-policy";
export { SupervisedProcess, type Exit, type Launch, type ProcessStatus } from "./supervised-process";
export { processActivity, type ProcessActivity } from "./process-activity";
