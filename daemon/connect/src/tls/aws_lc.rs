//! Safe wrappers for the X.509 functions of AWS-LC, which aws-lc-rs links but does not expose.

#![allow(unsafe_code, reason = "AWS-LC's X.509 verifier has only a C interface")]

use aws_lc_sys as sys;
use std::ffi::{CStr, c_int, c_long, c_uint, c_ulong};
use std::ptr::{self, NonNull};

/// A parsed certificate. It owns one reference to the C object, so the pointer is valid until it is dropped.
pub(super) struct X509(NonNull<sys::X509>);

impl X509 {
    pub(crate) fn parse(der: &[u8]) -> Option<X509> {
        let mut next = der.as_ptr();
        let length = c_long::try_from(der.len()).ok()?;
        // SAFETY: the function reads at most `length` bytes, and the result does not borrow them.
        let parsed = NonNull::new(unsafe { sys::d2i_X509(ptr::null_mut(), &mut next, length) }).map(X509)?;
        ptr::eq(next, der.as_ptr_range().end).then_some(parsed)
    }

    /// A hash of the subject. Names that differ only in case, spacing or string type have the same hash.
    pub(crate) fn subject_hash(&self) -> u32 {
        // SAFETY: the certificate is valid.
        unsafe { sys::X509_subject_name_hash(self.0.as_ptr()) }
    }

    /// The issuer's [`X509::subject_hash`].
    pub(crate) fn issuer_hash(&self) -> u32 {
        // SAFETY: the certificate is valid.
        unsafe { sys::X509_issuer_name_hash(self.0.as_ptr()) }
    }

    /// Whether this certificate names the subject of `issuer` as its issuer.
    pub(crate) fn names_issuer(&self, issuer: &X509) -> bool {
        // SAFETY: both certificates are valid, and a parsed certificate has both names.
        unsafe {
            let name = sys::X509_get_issuer_name(self.0.as_ptr());
            sys::X509_NAME_cmp(name, sys::X509_get_subject_name(issuer.0.as_ptr())) == 0
        }
    }

    pub(crate) fn is_signed_by(&self, issuer: &X509) -> bool {
        // SAFETY: the certificate is valid, and the key lives as long as `issuer`.
        issuer.key().is_some_and(|key| unsafe { sys::X509_verify(self.0.as_ptr(), key.as_ptr()) } == 1)
    }

    /// The `EVP_PKEY_*` type and the size in bits of the public key, or `None` if AWS-LC does not support it.
    pub(crate) fn key_type(&self) -> Option<(c_int, c_int)> {
        let key = self.key()?.as_ptr();
        // SAFETY: the key lives as long as the certificate.
        Some(unsafe { (sys::EVP_PKEY_id(key), sys::EVP_PKEY_bits(key)) })
    }

    /// The `NID_*` of the signature's digest. It is `NID_undef` for Ed25519, RSASSA-PSS and unknown algorithms.
    pub(crate) fn signature_digest(&self) -> c_int {
        let mut digest = sys::NID_undef;
        // SAFETY: the certificate is valid, and the function skips outputs that are null.
        unsafe {
            sys::X509_get_signature_info(
                self.0.as_ptr(),
                &mut digest,
                ptr::null_mut(),
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        digest
    }

    /// Hides an extension from [`verify`]. The signature is still checked against the bytes that were parsed.
    /// Call this first after parsing, because other functions cache the extensions.
    pub(crate) fn remove_extension(&mut self, nid: c_int) {
        // SAFETY: the certificate is valid. For an absent extension, the result is null, which may be freed.
        unsafe {
            let index = sys::X509_get_ext_by_NID(self.0.as_ptr(), nid, -1);
            sys::X509_EXTENSION_free(sys::X509_delete_ext(self.0.as_ptr(), index));
        }
    }

    /// Adds an encoded extension, on the terms of [`X509::remove_extension`].
    pub(crate) fn add_extension(&mut self, der: &[u8]) {
        let mut next = der.as_ptr();
        // SAFETY: the parser reads at most the bytes of `der`, and the certificate stores a copy of the extension.
        unsafe {
            let extension = sys::d2i_X509_EXTENSION(ptr::null_mut(), &mut next, der.len() as c_long);
            assert!(!extension.is_null(), "the extension is not DER");
            assert_eq!(sys::X509_add_ext(self.0.as_ptr(), extension, -1), 1, "out of memory");
            sys::X509_EXTENSION_free(extension);
        }
    }

    fn key(&self) -> Option<NonNull<sys::EVP_PKEY>> {
        // SAFETY: the certificate is valid.
        NonNull::new(unsafe { sys::X509_get0_pubkey(self.0.as_ptr()) })
    }
}

impl Drop for X509 {
    fn drop(&mut self) {
        // SAFETY: this is the last use of the reference. Failed checks leave entries in the thread's error queue.
        unsafe {
            sys::X509_free(self.0.as_ptr());
            sys::ERR_clear_error();
        }
    }
}

/// Validates a path by RFC 5280 at `now`, in Unix seconds. Name constraints are not applied to the common name.
/// The error is AWS-LC's description of the problem.
pub(super) fn verify(leaf: &X509, intermediates: &[X509], anchor: &X509, now: i64) -> Result<(), String> {
    // SAFETY: the store and the context take their own references to certificates. The stack only borrows them, and
    // `OPENSSL_sk_free` does not free its elements. The context is freed before the store and the stack that it uses.
    // The policy's OID and an error's description are static.
    unsafe {
        let store = sys::X509_STORE_new();
        let context = sys::X509_STORE_CTX_new();
        let stack = sys::OPENSSL_sk_new_null();
        assert!(!store.is_null() && !context.is_null() && !stack.is_null(), "out of memory");
        let any_policy = sys::OBJ_nid2obj(sys::NID_any_policy);
        let is_ready = intermediates.iter().all(|each| sys::OPENSSL_sk_push(stack, each.0.as_ptr().cast()) != 0)
            && sys::X509_STORE_add_cert(store, anchor.0.as_ptr()) == 1
            && sys::X509_STORE_CTX_init(context, store, leaf.0.as_ptr(), stack.cast()) == 1
            // Without an initial set of policies, a path that requires a policy always fails.
            && sys::X509_VERIFY_PARAM_add0_policy(sys::X509_STORE_CTX_get0_param(context), any_policy) == 1;
        let mut result = Err("out of memory".to_owned());
        if is_ready {
            let flags = sys::X509_V_FLAG_PARTIAL_CHAIN | sys::X509_V_FLAG_POLICY_CHECK;
            sys::X509_STORE_CTX_set_flags(context, flags as c_ulong);
            sys::X509_STORE_CTX_set_time_posix(context, 0, now);
            let parameters = sys::X509_STORE_CTX_get0_param(context);
            sys::X509_VERIFY_PARAM_set_hostflags(parameters, sys::X509_CHECK_FLAG_NEVER_CHECK_SUBJECT as c_uint);
            result = if sys::X509_verify_cert(context) == 1 {
                Ok(())
            } else {
                let text = sys::X509_verify_cert_error_string(c_long::from(sys::X509_STORE_CTX_get_error(context)));
                Err(CStr::from_ptr(text).to_string_lossy().into_owned())
            };
        }
        sys::X509_STORE_CTX_free(context);
        sys::X509_STORE_free(store);
        sys::OPENSSL_sk_free(stack);
        result
    }
}
