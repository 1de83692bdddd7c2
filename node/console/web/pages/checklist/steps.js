// The steps of the checklist, in their order.

import { alerts } from "./alerts.js";
import { approvers } from "./approvers.js";
import { nodes } from "./nodes.js";
import { recoveryKey } from "./recovery.js";
import { scanner } from "./scanner.js";
import { survive } from "./survive.js";

/** @import {Content} from "../../lib/dom.js" */
/** @import {Fetching} from "../../lib/load.js" */

/**
 * @template T
 * @typedef {object} Step
 * @property {string} title
 * @property {(options: Fetching) => Promise<T>} fetch reads the state from the ring
 * @property {(state: T) => boolean} isDone
 * @property {(state: T, reload: () => Promise<void>) => Content} view
 * @property {boolean} [watched] the page repeats the fetch, which must then need only the action
 *   observe; the audit log records every other request
 */

/**
 * The approvers come before the scanner, because a new approver waits a week once a study is stored.
 * @type {Step<any>[]}
 */
export const steps = [recoveryKey, nodes, survive, approvers, scanner, alerts];
