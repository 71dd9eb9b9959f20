"""Protocol sessions. Each session is one run of a protocol, and only one worker at a time may work on it.

| module | task |
| --- | --- |
| `services` | opens, wakes and ends sessions |
| `rooms` | creates and joins rooms at the relay |
| `conflicts` | refuses requests whose share or room is in use |
| `cancelling` | cancels a request whose room isn't full |
| `dispatch` | sends the Celery task that runs a session |
| `signature_queue` | passes signatures to workers without Celery |
| `turns` | shares a worker's threads between sessions and users |
| `lease` | ensures that only one worker works on a session |
| `workload` | counts a worker's sessions, and renews their leases when it is overloaded |
| `worker` | runs a session until it ends or has to wait |
| `runner` | exchanges messages between the protocol and the relay |
| `replay` | does that for sessions that survive a crash |
| `message_log` | stores the messages from which a session is replayed |
| `move_batches` | lets the sessions of a move share commits, disk flushes and requests |
| `attendance` | finds the parties that have answered and those that are missing, and names them in errors |
| `timing` | measures the phases of a session, and notes slow parties |
| `lateness` | records the parties that were slow or missing |
| `sweep` | continues or ends the sessions of workers that have died |
| `handler` | the interface of the code for one kind of session, such as signing |
| `receipt_exchange` | exchanges signed receipts with the other parties after the protocol |
| `queries` | the SQL of all these modules |
"""
