export { callerOfToken, drawTokenKey, tokenOf, type TokenProvider } from "./token-provider";
export { TOKEN_KIND_SETTING, newTokenProvider, checkTokenSettings, TOKEN_SETTINGS } from "./token-settings";
export { WatcherQuotas } from "./watcher-quotas";
