/** halod's own files for browsers. `scripts/generated.ts` writes them into this module, so that an app's bundle includes them. */

/** The client as one script. */
export declare const CLIENT_SCRIPT: string;
/** The modules of the client, by their paths below `/console`. */
export declare const CLIENT_MODULES: Readonly<Record<string, string>>;
/** The page of the console and what it loads, by their paths below `/console`. */
export declare const CONSOLE_FILES: Readonly<Record<string, string>>;
