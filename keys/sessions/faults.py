"""The error of a session that other parties have caused, with the parties that this vertex suspects."""

from collections.abc import Collection

from vertex.errors import ApiError


class PartyFault(ApiError):
    """The error for a session that has failed because of other parties. `cause` is a code, such as `timed_out`.

    `suspects` are identities (32 bytes), and may be empty. They are only a hint, because one party can make another
    one seem late, and can send an unsigned refusal in its name.
    """

    def __init__(self, message: str, cause: str, suspects: Collection[bytes] = ()) -> None:
        super().__init__("executor_result", message)
        self.cause, self.suspects = cause, frozenset(suspects)
