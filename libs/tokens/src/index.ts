export { callerOfToken } from "./caller-of-token";
export { drawTokenKey } from "./token-key";
export { tokenOf } from "./token-of";
export type { TokenProvider } from "./token-provider";
export { TOKEN_KIND_SETTING, newTokenProvider, checkTokenSettings, TOKEN_SETTINGS } from "./token-settings";
