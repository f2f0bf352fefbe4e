import { integer } from "@quorate/options";
import { TOKEN_SETTINGS } from "@quorate/tokens";

/** The authentication options. Both gateways and members accept them. */
export const AUTH_SETTINGS = {
  ...TOKEN_SETTINGS,
  bcryptCost: {
    schema: integer(4, 31),
    description: "bcrypt's cost of hashing a password. Raising the cost by 1 doubles the time",
    default: 10,
  },
} as const;
