"""The e-mails that workers send to members."""
