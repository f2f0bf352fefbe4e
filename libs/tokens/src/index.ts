export {
  authenticateCaller,
  generateTokenKey,
  parseAuthorization,
  type TokenDependencies,
  type TokenProvider,
} from "./token-provider";
export { newTokenProvider, checkTokenSettings, TOKEN_SETTINGS } from "./token-settings";
export { WatcherQuotas } from "./watcher-quotas";
